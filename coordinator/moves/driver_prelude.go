package moves

import (
	"context"

	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

// Prelude is work that an admitted migration waits for, before its hosts hear of it. A new leader plans it again.
type Prelude struct {
	Why reason.Reason
	Run func(context.Context) // nil if there is nothing to do
}

// beginPrelude starts the migration's prelude, and keeps its reason in the view until it has ended.
func (d *driver) beginPrelude(ctx context.Context) {
	if d.prelude == nil || !d.refresh() || d.view.Migration.Phase != migration.Admitted {
		return
	}
	p := d.prelude(d.view.Migration)
	if p.Run == nil {
		return
	}
	d.view.Prelude = p.Why
	d.work.Go(func() {
		p.Run(ctx)
		select {
		case d.happened <- func() { d.view.Prelude = reason.Reason{} }:
		case <-ctx.Done():
		}
	})
}
