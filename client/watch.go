package client

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/wait"
)

// findAgain bounds how long a watch looks for a coordinator that knows a leader, after it lost one.
const findAgain = time.Minute

// WatchMigration calls f with a migration's state and then with every change, until it has ended. See Watch. If a
// cold move follows a rollback, the last state names it in Repeat.
func (c *Client) WatchMigration(ctx context.Context, id MigrationID, f func(api.Migration) error) error {
	return Watch(ctx, c, func(from api.Coordinator, f func(api.Migration) error) error {
		return from.WatchMigration(ctx, id, f)
	}, api.Migration.IsOver, f)
}

// WatchPlan works like WatchMigration, for a plan.
func (c *Client) WatchPlan(ctx context.Context, name string, f func(api.Plan) error) error {
	return Watch(ctx, c, func(from api.Coordinator, f func(api.Plan) error) error {
		return from.WatchPlan(ctx, name, f)
	}, planEnded, f)
}

func planEnded(p api.Plan) bool {
	switch p.State {
	case api.PlanDone, api.PlanFailed, api.PlanCancelled:
		for _, item := range p.Items {
			if item.State == "moving" {
				return false
			}
		}
		return true
	}
	return false
}

// WatchMaintenance works like WatchMigration, for a maintenance.
func (c *Client) WatchMaintenance(ctx context.Context, name string, f func(api.Maintenance) error) error {
	return Watch(ctx, c, func(from api.Coordinator, f func(api.Maintenance) error) error {
		return from.WatchMaintenance(ctx, name, f)
	}, func(m api.Maintenance) bool { return !m.Ended.IsZero() }, f)
}

// WatchOperation works like WatchMigration, for an operation. f gets each report once.
func (c *Client) WatchOperation(ctx context.Context, id string, f func(api.Operation) error) error {
	var seen uint64
	return Watch(ctx, c, func(from api.Coordinator, f func(api.Operation) error) error {
		return from.WatchOperation(ctx, id, f)
	}, api.Operation.HasEnded, func(o api.Operation) error {
		o.Reports = slices.DeleteFunc(slices.Clone(o.Reports), func(r api.Report) bool { return r.Number <= seen })
		if n := len(o.Reports); n > 0 {
			seen = o.Reports[n-1].Number
		}
		return f(o)
	})
}

// Watch calls f with the values of a stream, until the stream ends with a value that last accepts, f fails or ctx is
// done. If the coordinator or its leader is lost, Watch starts the stream again on another one, so f may see a value
// twice. It gives up after a minute without a leader.
func Watch[T any](ctx context.Context, c *Client, stream func(api.Coordinator, func(T) error) error, last func(T) bool, f func(T) error) error {
	from, lost := c.Coordinator, time.Time{}
	for {
		var done bool
		var stopped error // by f, which ends the watch whatever its kind
		err := stream(from, func(v T) error {
			lost, done, stopped = time.Time{}, last(v), f(v)
			return stopped
		})
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case stopped != nil:
			return stopped
		case err == nil && done:
			return nil
		case err != nil && KindOf(err) != Unavailable:
			return err
		case lost.IsZero():
			lost = time.Now()
			if c.OnLost != nil {
				c.OnLost()
			}
		case time.Since(lost) > findAgain:
			return errs.New(errs.Unavailable, "no coordinator that knows a leader was found for %s: %w", findAgain, err)
		}
		if found, err := c.Finder.Find(ctx); err == nil {
			from = found
		} else if KindOf(err) != Unavailable {
			return err
		}
		if !wait.Sleep(ctx, 300*time.Millisecond) {
			return ctx.Err()
		}
	}
}
