package container

import (
	"context"
	"time"

	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/driver/container/manager"
)

// awaitJoiners waits in a live move until the named containers have joined the network of a, and closes a if they do not.
// They find the network by a's placeholder, which ends when CRIU starts.
func (s *arrival) awaitJoiners(ctx context.Context, a *manager.Arrival, names []string) error {
	const within, poll = 5 * time.Minute, 100 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for _, name := range names {
		if !wait.Until(ctx, poll, func() bool {
			c, err := managerOf(s.Record.Spec).Runner.Inspect(ctx, name)
			return err == nil && c.NetworkOwner == a.Container().ID && c.IsBlocked()
		}) {
			a.Close()
			return errs.New(errs.Timeout, "container %s, which is in its network, has not come: %w", name, ctx.Err()).WithNext("move both together")
		}
	}
	return nil
}
