package lifecycle

import (
	"context"
	"time"

	"drover/coordinator/internal/base"
	"drover/coordinator/internal/fleet"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// mayGive refuses a new epoch for a workload of which hosts have more than the record explains. The order could meet a
// tree of that very epoch and take it for its own, or fence a newer one.
func (l *Lifecycle) mayGive(ctx context.Context, name string) error {
	if w, err := l.node.Workload(name); err == nil {
		return l.fleet.Behind(w)
	}
	var retired migration.Epoch
	l.node.Read(func(s *record.State) {
		if !s.IsUnclaimed(name) { // else a rebuild has raised it
			retired = s.Retired
		}
	})
	for _, t := range l.fleet.Traces(name) {
		lives := t.State != "" && !fleet.Ended(t.State) && t.State != workload.Fenced && !l.fleet.Silent(t.Host, time.Now())
		if t.Epoch > retired || lives && l.stillLives(ctx, t) { // else a workload that was removed has left it
			return errs.New(errs.Conflict, "%s that this cluster does not know", t).
				WithNext("drover take-over %s --dry-run shows what it is; or choose another name", name)
		}
	}
	return nil
}

// stillLives asks a host for a tree. Its report may be from before the workload was removed.
func (l *Lifecycle) stillLives(ctx context.Context, t fleet.Trace) bool {
	ctx, cancel := context.WithTimeout(ctx, base.AskWithin)
	defer cancel()
	state, err := l.fleet.StateOn(ctx, t.Host, t.Workload)
	return err == nil && !fleet.Ended(state)
}
