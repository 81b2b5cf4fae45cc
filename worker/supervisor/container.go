package supervisor

import (
	"context"
	"errors"

	"drover/internal/errs"
	"drover/worker/container"
)

// containers is a container manager as far as it starts containers again. A service's name is its container's id.
type containers struct{ container.Manager }

// Rearm implements Manager.
func (c containers) Rearm(ctx context.Context, id string) (State, error) {
	restart, err := c.Manager.Rearm(ctx, id)
	return State{Restart: restart, Wanted: restart == "always"}, err
}

// Runs implements Manager.
func (c containers) Runs(ctx context.Context, id string) (main int, runs bool, err error) {
	found, err := c.Inspect(ctx, id)
	if err != nil && errs.KindOf(err) == errs.NotFound {
		return 0, false, nil
	}
	return found.Pid, found.Pid != 0, err
}

// A container has no restore points, and its manager takes part in the restore: nothing is pinned or taken over.

func (containers) Offer(context.Context, string) (Offer, error) { return Offer{}, nil }
func (containers) Unpin(context.Context, string) error          { return nil }
func (containers) Pin(context.Context, string) error            { return errors.ErrUnsupported }
func (containers) Stop(context.Context, string) error           { return errors.ErrUnsupported }
func (containers) TakeOver(context.Context, string, int) error  { return errors.ErrUnsupported }
