package docker

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"drover/internal/wait"
	"drover/worker/driver/container/dockerapi"
)

const (
	// othersWithin is how long a start waits for what another member of the set brings when it starts.
	othersWithin = 20 * time.Second
	othersPoll   = 100 * time.Millisecond
)

// startNow asks docker once to start a container.
func (dockerManager) startNow(ctx context.Context, id string) error {
	return dockerapi.Change(ctx, http.MethodPost, containerAt(id, "/start"), nil, nil)
}

// startProgram starts a container's program. It waits a while for the container whose network it joins, and for the
// address at which it publishes a port. If another container has taken its fixed address, it gets a new one.
func (d dockerManager) startProgram(ctx context.Context, id string) error {
	waiting, cancel := context.WithTimeout(ctx, othersWithin)
	defer cancel()
	if i, err := d.inspect(ctx, id); err == nil && i.networkOwner() != "" {
		wait.Until(waiting, othersPoll, func() bool {
			owner, err := d.Inspect(ctx, i.networkOwner())
			return err != nil || owner.Pid != 0 && !owner.IsBlocked()
		})
	}
	for ctx.Err() == nil {
		switch err := d.startNow(ctx, id); {
		case err == nil:
			return nil
		case strings.Contains(err.Error(), "Address already in use"):
			if had, failed := d.unfix(ctx, id); !had {
				return errors.Join(err, failed)
			}
		case !strings.Contains(err.Error(), "cannot assign requested address") || !wait.Sleep(waiting, time.Second):
			return err
		}
	}
	return ctx.Err()
}
