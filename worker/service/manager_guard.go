package service

import (
	"cmp"
	"context"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/supervisor"
	"drover/worker/host"
	"drover/worker/records"
	"drover/worker/resources"
)

// Other programs remove and change what keeps a service from starting: `systemctl revert`, a configuration manager, a
// restored /etc. The guard compares that with the records every second, and repairs it.

const (
	// reportUnguardedAfter is how long a problem lasts before it is reported. systemd does not answer while it restarts, and it
	// notices the end of a tree late.
	reportUnguardedAfter = 2 * host.DriftEvery
	// guardLockTimeout is how long the guard waits for a workload's lock. Whoever has it may be changing the same files.
	guardLockTimeout = host.DriftEvery / 4
)

// guard checks the services of all records. One goroutine uses it.
type guard struct {
	host *Host
	of   map[string]*guarded // by workload
}

// guarded is what the guard remembers of one workload.
type guarded struct {
	unit    supervisor.Guard
	problem error
	since   time.Time // of the problem
}

// guardManagers runs the guard until ctx is done.
func (h *Host) guardManagers(ctx context.Context) {
	g := &guard{host: h, of: map[string]*guarded{}}
	h.cfg.Drift.Watch(ctx, "services", g.check)
}

// restraint is what must keep a record's service from starting.
type restraint struct {
	supervisor.Restraint
	blocked bool // it is a container without a unit, and starts by hand must fail too
}

// restraintOf returns the restraint of r's service in that boot.
func restraintOf(r records.Record, boot string) restraint {
	s := r.Service
	if s.Name == "" || s.Returns {
		return restraint{}
	}
	stopped := r.HasEnded() && s.Disarmed && s.Ends
	unconfirmed := r.HasEnded() && s.Pinned && !s.Disarmed && r.Boot != boot
	leaves := s.Disarmed && (r.IsSource() || r.State == workload.Fenced)
	return restraint{
		Restraint: supervisor.Restraint{
			Service: s.Service, Disarmed: s.Disarmed, Cold: s.Cold, Idle: r.State == records.Gone || stopped || unconfirmed,
			Pinned: s.Pinned && !s.Disarmed && r.Listed(), // a tree that arrives gets its pin when it is rearmed
		},
		blocked: !s.IsUnit() && (stopped && r.Stopping != records.ByCheckpoint || unconfirmed || leaves),
	}
}

// check repairs what it can, and returns the problems that remain.
func (g *guard) check(ctx context.Context) (problems []reason.Reason) {
	all := g.host.here.Store.All()
	for _, r := range all {
		for _, note := range awayNotes(r) {
			if err := manager.StillRetired(note); err != nil {
				problems = append(problems, host.Unrepaired("what keeps service "+r.Spec.Name+" from starting", err))
			}
		}
		if problem, has := g.host.takeOverProblem(r); has {
			problems = append(problems, problem)
		}
		if err := g.disarmFenced(ctx, r); err != nil {
			problems = append(problems, host.Unrepaired("what keeps the fenced copy of service "+r.Spec.Name+" from restarting", err))
		}
		if err := g.pinName(ctx, r, all); err != nil {
			problems = append(problems, host.Unrepaired("what keeps a new container of service "+r.Spec.Name+" from starting", manager.PlainErrno(err)))
		}
		if want := restraintOf(r, g.host.boot); !want.Disarmed && !want.Pinned || g.passToSuccessor(ctx, r, all) {
			delete(g.of, r.Spec.Name)
			continue
		}
		w := cmp.Or(g.of[r.Spec.Name], &guarded{})
		g.of[r.Spec.Name] = w
		g.checkOne(ctx, w, r)
		if w.problem != nil && time.Since(w.since) >= reportUnguardedAfter {
			problems = append(problems, host.Unrepaired("what keeps service "+r.Spec.Name+" from starting", w.problem))
		}
	}
	if len(g.of) > 0 && supervisor.Booted() {
		if err := supervisor.ExpireTokensAtBoot(); err != nil {
			problems = append(problems, host.Unrepaired("what keeps services from starting after a soft reboot", manager.PlainErrno(err)))
		}
	}
	return problems
}

// awayNotes returns, for a workload that has no tree here, the marker files that say which of its unit or compose files
// were disabled.
func awayNotes(r records.Record) []string {
	if r.State != records.Gone && !r.HasEnded() || r.Service.Returns {
		return nil
	}
	return r.AllAwayNotes()
}

// successor returns the record of another workload that now uses the unit which r's workload has left behind.
func successor(r records.Record, all []records.Record) (records.Record, bool) {
	i := slices.IndexFunc(all, func(o records.Record) bool {
		return r.State == records.Gone && o.State != records.Gone && o.Service.UnitName() == r.Service.UnitName()
	})
	if i < 0 {
		return records.Record{}, false
	}
	return all[i], true
}

// passToSuccessor reports whether r's unit has a successor. Once that is armed, r forgets the unit for good.
func (g *guard) passToSuccessor(ctx context.Context, r records.Record, all []records.Record) bool {
	next, has := successor(r, all)
	if has && next.Listed() && !next.Service.Disarmed {
		g.tryLocking(ctx, r.Spec.Name, func(svc *Service, r records.Record) {
			if r.State == records.Gone {
				r.Service = records.Service{}
				svc.keepLocked(r)
			}
		})
	}
	return has
}

// tryLocking calls f with a workload's present record under its lock. It does nothing if the lock is not free within
// guardLockTimeout.
func (g *guard) tryLocking(ctx context.Context, name string, f func(*Service, records.Record)) {
	ctx, cancel := context.WithTimeout(ctx, guardLockTimeout)
	defer cancel()
	svc := g.host.service(name)
	if unlock, err := svc.acquireLock(ctx); err == nil {
		defer unlock()
		f(svc, svc.Record())
	}
}

// checkOne checks r's service without its lock, and takes that only for a repair.
func (g *guard) checkOne(ctx context.Context, w *guarded, r records.Record) {
	ctx, cancel := context.WithTimeout(ctx, resources.EndTime)
	defer cancel()
	want := restraintOf(r, g.host.boot)
	c := g.host.driver(r.Spec).Guard.Guarded(r)
	if w.unit.Holds(ctx, want.Restraint) && (c == nil || w.problem == nil && !(want.blocked && manager.LacksBlock(*c)) && !(want.Pinned && manager.LacksPin(*c))) {
		w.problem = nil
		return
	}
	g.tryLocking(ctx, r.Spec.Name, func(_ *Service, r records.Record) {
		err := g.repairLocked(ctx, w, r)
		if w.problem == nil {
			w.since = time.Now()
		}
		w.problem = err
	})
}

// repairLocked puts the restraint of r's service back.
func (g *guard) repairLocked(ctx context.Context, w *guarded, r records.Record) (err error) {
	want := restraintOf(r, g.host.boot)
	changed := false
	runs := false
	if _, has := successor(r, g.host.here.Store.All()); has {
		return nil
	}
	if c := g.host.driver(r.Spec).Guard.Guarded(r); c != nil {
		changed, runs, err = repairContainer(ctx, *c, want)
	} else if !w.unit.Holds(ctx, want.Restraint) {
		changed, runs, err = w.unit.Repair(ctx, want.Restraint)
	}
	if changed && err == nil {
		g.host.log.Warn("what keeps a service from starting was removed or changed, and is repaired", "workload", r.Spec.Name, "service", r.Service.String())
	}
	if err != nil || !runs {
		return err
	}
	if r.HasEnded() {
		g.host.service(r.Spec.Name).keepDown(ctx, r)
	}
	return startedMeanwhile(r)
}

// repairContainer is supervisor.Guard.Repair for a container without a unit.
func repairContainer(ctx context.Context, c manager.Container, want restraint) (changed, runs bool, err error) {
	if want.blocked && manager.LacksBlock(c) {
		changed = true
		err = supervisor.ManagerOf(want.Manager).Runner.BlockStarts(c)
	}
	if err == nil && want.Pinned && manager.LacksPin(c) {
		changed = true
		err = manager.WritePin(c)
	}
	if err != nil {
		return changed, false, errs.New(errs.Failed, "the files for container %.12s cannot be written: %w", c.ID, manager.PlainErrno(err)).
			WithNext("let the worker write below /etc and in the directories of %s", want.Manager)
	}
	if want.Idle {
		runs, err = want.Runs(ctx)
	}
	return changed, runs, err
}

// startedMeanwhile returns the problem that r's service runs. One whose workload has left is not stopped: somebody may
// have put it back into use on purpose.
func startedMeanwhile(r records.Record) error {
	unit := r.Service.UnitName()
	stop := "systemctl stop " + workload.ShellWord(unit)
	if unit == "" {
		stop = r.Service.Manager + " stop " + r.Service.Name
	}
	if r.State == records.Gone {
		stop += "; or, if it runs nowhere else and is to stay, drover rearm " + workload.ShellWord(unit) + " --host HOST --old-data"
	}
	return errs.New(errs.Conflict, "%s was started here while nothing prevented that, and may be a second copy", r.Service).
		WithNext("%s", stop)
}
