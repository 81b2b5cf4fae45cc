package moves

import (
	"cmp"
	"context"
	"crypto/rand"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// Anywhere lets the coordinator choose the target.
const Anywhere = "anywhere"

// Migrate checks the record, the options, the tree and the target before it changes anything. It then records the
// migration, and a driver takes over.
func (mv *Moves) Migrate(ctx context.Context, req api.MigrateRequest) (api.Migration, error) {
	return mv.MigrateIf(ctx, req, func(workerapi.Inventory) error { return nil })
}

// MigrateIf is like Migrate, but lets the callback agrees veto the move after the doctor has inspected the tree.
func (mv *Moves) MigrateIf(ctx context.Context, req api.MigrateRequest, agrees func(workerapi.Inventory) error) (api.Migration, error) {
	return mv.migrate(ctx, req, nil, agrees)
}

// migrate is MigrateIf for a move that follows a failed attempt. before is nil for the first.
func (mv *Moves) migrate(ctx context.Context, req api.MigrateRequest, before attempt, agrees func(workerapi.Inventory) error) (api.Migration, error) {
	w, exam, err := mv.check(ctx, req, before)
	if err == nil {
		err = agrees(exam.Inventory)
	}
	if err == nil && len(exam.replaced) > 0 {
		if err = mv.endReplaced(ctx, exam); err == nil {
			w, exam, err = mv.check(ctx, req, before)
		}
	}
	if err == nil && !isAlone(req) {
		err = mv.packProjects(ctx, append(exam.OtherMembers(), w.Name))
	}
	if err != nil {
		return api.Migration{}, err
	}
	return mv.admit(ctx, w, req, exam, before)
}

// Check makes all checks of Migrate, and begins nothing.
func (mv *Moves) Check(ctx context.Context, req api.MigrateRequest) (record.Workload, Examination, error) {
	return mv.check(ctx, req, nil)
}

func (mv *Moves) check(ctx context.Context, req api.MigrateRequest, before attempt) (record.Workload, Examination, error) {
	if err := req.Options.Check(); err != nil {
		return record.Workload{}, Examination{}, err
	}
	w, err := mv.movableWithProject(ctx, req)
	if err == nil && mv.dryRuns.Taken(req.Workload) {
		err = errDryRun(req.Workload)
	}
	if err != nil {
		return w, Examination{}, err
	}
	if err := mv.mayAdmitCold(ctx, w, req); err != nil && req.Options.IsCold() {
		return w, Examination{}, err
	}
	exam, err := mv.examine(ctx, w, req, before)
	for _, m := range append([]examinedMember{{w, exam}}, exam.otherMembers...) {
		if err == nil && m.exam.Cold() {
			err = mv.mayAdmitCold(ctx, m.Workload, req)
		}
	}
	return w, exam, err
}

// Movable returns the workload, or an error if the record rules out moving it to that host.
func (mv *Moves) Movable(name, to string) (record.Workload, error) {
	w, err := mv.node.Workload(name)
	if err != nil {
		return w, err
	}
	switch {
	case w.Migration != "":
		return w, errs.New(errs.Conflict, "%s is being migrated already, by %s", name, w.Migration).WithNext("drover watch %s", w.Migration)
	case w.Life != record.Started:
		return w, errs.New(errs.Conflict, "%s is %s on %s: only a service that lives can be moved", name, w.Life, w.Owner).WithNext("drover show %s", name)
	case to == w.Owner:
		return w, errs.New(errs.Invalid, "%s is on %s already", name, to).WithNext("choose another host, or \"anywhere\"")
	case to == Anywhere:
		return w, nil
	case to == "":
		return w, errs.New(errs.Invalid, "%s: no target is named", name).WithNext("--to HOST, or --to anywhere")
	}
	h, err := mv.node.Host(to)
	if err == nil && h.Cordoned {
		err = mv.node.RefuseCordoned(to)
	}
	return w, err
}

func (mv *Moves) admit(ctx context.Context, w record.Workload, req api.MigrateRequest, exam Examination, before attempt) (api.Migration, error) {
	stops := req.Options.FinalState == migration.Stopped || req.Options.SourceFinalState == migration.Stopped
	deadline := time.Now().UTC().Add(cmp.Or(req.Options.Resolved().Deadline, migration.DefaultDeadline))
	members := append([]examinedMember{{w, exam}}, exam.otherMembers...)
	var all []record.Admit
	for _, m := range members {
		if err := m.Spec.MayStayStopped(); err != nil && stops {
			return api.Migration{}, err
		}
		release, err := mv.claimUnchanged(m.Workload)
		if err != nil {
			return api.Migration{}, err
		}
		defer release()
		options := m.exam.options(req.Options)
		options.Rank = exam.ranks[m.Name]
		if m.exam.Inventory.Paused { // its processes are restored as they are, and only continue lets them run
			options.FinalState = migration.Stopped
		}
		all = append(all, record.Admit{
			Migration: newMigrationID(m.Name), Workload: m.Name, Source: m.Owner, Target: exam.target, Epoch: m.Epoch,
			SourceBoot: exam.sourceBoot, TargetBoot: exam.targetBoot, Options: options, Plan: req.Plan,
			Deadline: deadline, Findings: m.exam.notable(), Found: m.exam.Inventory.Spec.Found(),
			Request: mv.requestToRepeat(ctx, m, req), Repeats: before[m.Name].ID,
		})
	}
	for i, m := range members {
		mv.drivers.Inspected(all[i].Migration, m.exam.Inventory)
	}
	first := all[0]
	if len(all) > 1 {
		first.With = all[1:]
	}
	if err := mv.node.Record(ctx, first); err != nil {
		for _, one := range all {
			mv.drivers.NotAdmitted(one.Migration)
		}
		return api.Migration{}, err
	}
	return mv.status.Migration(ctx, first.Migration)
}

// claimUnchanged claims a workload for its admission. It fails after an update that the doctor may not have seen.
func (mv *Moves) claimUnchanged(examined record.Workload) (release func(), err error) {
	if release, err = mv.lifecycle.Admitting(examined.Name); err != nil {
		return nil, err
	}
	if now, err := mv.node.Workload(examined.Name); err == nil && now.Spec.Revision != examined.Spec.Revision {
		release()
		return nil, errs.New(errs.Conflict, "%s was updated while its move was checked", examined.Name).WithNext("repeat the command")
	}
	return release, nil
}

// newMigrationID returns the workload's name, for readability, with a random suffix that makes it unique.
func newMigrationID(workload string) migration.ID {
	if len(workload) > 48 {
		workload = workload[:48]
	}
	return migration.ID(workload + "-" + strings.ToLower(rand.Text()[:8]))
}

// LimitMigration changes a migration's limit in the record; its driver tells the source.
func (mv *Moves) LimitMigration(ctx context.Context, id migration.ID, bytesPerSecond int64) (api.Migration, error) {
	if err := mv.node.Record(ctx, record.Bandwidth{Migration: id, BytesPerSecond: bytesPerSecond}); err != nil {
		return api.Migration{}, err
	}
	return mv.status.Migration(ctx, id)
}

// AbortMigration proposes ABORT from whatever undecided phase the migration is in.
func (mv *Moves) AbortMigration(ctx context.Context, id migration.ID, why string) (api.Migration, error) {
	if why == "" {
		why = "aborted by " + node.By(ctx)
	}
	for refused := migration.Phase(""); ; {
		m, err := mv.node.Migration(id)
		if err != nil {
			return api.Migration{}, err
		}
		if m.Repeat.Due {
			if err := mv.node.Record(ctx, record.NoRepeat{Migration: id, Refused: why}); err != nil && errs.KindOf(err) != errs.Conflict {
				return api.Migration{}, err
			}
			continue
		}
		if m.Repeat.Migration != "" {
			return mv.AbortMigration(ctx, m.Repeat.Migration, why)
		}
		switch m.Verdict() {
		case migration.Abort:
			return mv.status.Migration(ctx, id)
		case migration.Commit, migration.Reclaim:
			w, _ := mv.node.Workload(m.Workload) // it may have been removed
			return api.Migration{}, tooLateToAbort(m, w.Owner)
		}
		err = mv.node.Record(ctx, record.Step{Migration: id, From: m.Phase, Epoch: m.Epoch, Events: []migration.Event{migration.EvAbort}, Reason: why, Code: reason.AskedFor})
		if err != nil && (errs.KindOf(err) != errs.Conflict || refused == m.Phase) {
			return api.Migration{}, err
		} // a first conflict means that the phase has changed: read it again
		if err != nil {
			refused = m.Phase
		}
	}
}

// LimitHost limits a host's total outgoing migration bandwidth. The host learns the limit from its next heartbeat reply
// and with each new move.
func (mv *Moves) LimitHost(ctx context.Context, host string, bytesPerSecond int64) (api.Host, error) {
	if err := mv.node.Record(ctx, record.HostBandwidth{Name: host, BytesPerSecond: bytesPerSecond}); err != nil {
		return api.Host{}, err
	}
	return mv.status.Host(host)
}

// WatchMigration calls f with every change of a migration's record or progress.
func (mv *Moves) WatchMigration(ctx context.Context, id migration.ID, f func(api.Migration) error) error {
	return status.Watch(ctx, mv.status, func() (<-chan struct{}, <-chan struct{}) { return mv.node.Changed(), mv.drivers.Changed() },
		func() (api.Migration, bool, error) {
			m, err := mv.status.Migration(ctx, id)
			return m, m.IsOver(), err
		}, f)
}
