package main

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
)

// otherMembers remembers the progress of the migrations that go with a followed one. The slowest decides when all freeze.
type otherMembers struct {
	last  []api.Migration
	asked time.Time
}

// of returns the other migrations of m's set while m is copying. It asks for them at most once a second.
func (o *otherMembers) of(ctx context.Context, c *cluster, m api.Migration) []api.Migration {
	if m.Phase != migration.Copying {
		return nil
	}
	if time.Since(o.asked) >= time.Second {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		o.last = nil
		for _, id := range m.With {
			if other, err := c.Migration(ctx, id); err == nil {
				o.last = append(o.last, other)
			}
		}
		o.asked = time.Now()
	}
	return o.last
}
