package services

import (
	"context"
	"time"

	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// mayGive refuses to assign a new epoch if hosts have trees or restore points of the workload that the record cannot
// account for. The start order could mistake an existing tree with the same epoch for its own, or fence a newer one.
func (l *Services) mayGive(ctx context.Context, name string) error {
	if w, err := l.node.Workload(name); err == nil {
		return l.fleet.Behind(w)
	}
	var retired migration.Epoch
	l.node.Read(func(s *record.State) {
		if !s.IsUnclaimed(name) { // else a rebuild has raised Retired past this workload's epochs
			retired = s.Retired
		}
	})
	for _, t := range l.fleet.Traces(name) {
		lives := t.State != "" && !fleet.Ended(t.State) && t.State != workload.Fenced && !l.fleet.Silent(t.Host, time.Now())
		if t.Epoch > retired || lives && l.stillLives(ctx, t) { // else t is a leftover of a removed workload
			return errs.New(errs.Conflict, "%s that this cluster does not know", t).
				WithNext("drover take-over %s --dry-run shows what it is; or choose another name", name)
		}
	}
	return nil
}

// stillLives asks a host whether a tree is still alive. The host's last report may predate the workload's removal.
func (l *Services) stillLives(ctx context.Context, t fleet.Trace) bool {
	ctx, cancel := context.WithTimeout(ctx, node.AskWithin)
	defer cancel()
	state, err := l.fleet.StateOn(ctx, t.Host, t.Workload)
	return err == nil && !fleet.Ended(state)
}
