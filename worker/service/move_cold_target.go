package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
	"drover/worker/keeper"
	"drover/worker/move/rules"
	"drover/worker/output"
	"drover/worker/probe"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// The target of a cold move stays Reserved while the program starts, so a boot removes all of it. From Accept on it is
// like one that has arrived live.

// expectCold prepares r for the cold move of a workload with that inventory.
func expectCold(r *records.Record, inv workerapi.Inventory) error {
	if r.Spec.Traits().Restarts && !r.Service.Arrives {
		return errs.New(errs.Refused, "no service manager of this host knows how to start it").WithNext("install the service here")
	}
	r.Cold = &records.Cold{Blocked: inv.Listeners, Probed: inv.Served()}
	if r.Spec.HasOwnNetwork() {
		r.Cold.Blocked = inv.OwnListeners
	}
	r.Service.Cold = r.Service.Arrives
	r.Service.Enables = r.Service.Boots
	return nil
}

// noStart wraps the reason why the program has not come up. It tells the session that the move can safely be rolled
// back.
func noStart(why error) error {
	return errs.New(errs.Failed, "%w: %w", rules.ErrNoStart, why)
}

// own returns the reservation's record. It fails if the reservation was discarded, even in part.
func (s *Reservation) own() (records.Record, error) {
	r := s.svc.Record()
	if r.Migration != s.id || r.Role != migration.Target || r.Cold == nil || r.Cold.Discarded {
		return r, noStart(errs.New(errs.Conflict, "an earlier attempt has been given up"))
	}
	return r, nil
}

// Settle puts the received files in their place and on the disk. Nothing runs.
func (s *Reservation) Settle(ctx context.Context) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.arrival.Settle(ctx); err != nil {
		return err
	}
	return s.Sync(ctx)
}

// Start raises a barrier that keeps the workload's clients out, and starts its program, once. No boot starts it.
// With fenced, the address stays fenced until Serve, because live members of its set have connections there.
func (s *Reservation) Start(ctx context.Context, fenced bool) error {
	return s.svc.withLock(ctx, func() error {
		r, err := s.own()
		if err != nil || !r.Cold.Starts.IsZero() { // it was started before, and Probe finds the outcome
			return err
		}
		r.ChangeCold(func(c *records.Cold) { c.Starts, c.Fenced = time.Now().UTC(), fenced })
		if err := s.svc.host.here.Store.Put(r); err != nil {
			return noStart(err)
		}
		if err := s.svc.host.here.Barriers.Raise(barrierOf(s.svc.host.here, r)); err != nil {
			return noStart(err)
		}
		started := r
		err = s.svc.host.driver(r.Spec).Target.Launch(ctx, s.svc.host.here, &started)
		r.Place = started.Place
		s.svc.keepLocked(r)
		if err != nil {
			return noStart(err)
		}
		return nil
	})
}

// Probe waits until the program listens as it did on its source, for at most limit after its start.
func (s *Reservation) Probe(ctx context.Context, limit time.Duration) error {
	err := s.probe(ctx, limit)
	if !errors.Is(err, rules.ErrNoStart) || !s.svc.host.here.Barriers.HasFallen(s.svc.Name) {
		return err
	}
	// ErrNoStart would promise that no client has been served, which is unknown without the firewall barrier.
	return errs.New(errs.Conflict, "%s; its barrier was removed while the worker was down, so its files here may have what clients have written", err.Error()).
		WithNext("copy what you need from its volumes on the target; `systemctl restart drover-worker` there then gives it back to its source, with the older files")
}

// probe waits until the program listens on the ports that it had on the source, at most until limit after its start.
func (s *Reservation) probe(ctx context.Context, limit time.Duration) error {
	r, err := s.own()
	if err != nil {
		return err
	}
	if r.HasEnded() { // it passed an earlier probe, which a dying worker did not write to the journal
		return noStart(fmt.Errorf("it %s", r.End))
	}
	pause := coldPoll
	ports := probe.NewPorts(r.Cold.Probed)
	for pid := 0; ; pause = min(pause+pause/10, slowPoll) {
		up := pid != 0 && !resources.GonePid(pid)
		if !up {
			if pid, up, err = s.started(ctx, r); err != nil {
				return err
			}
		}
		lacks := "its manager has not completed its start"
		if up {
			lacks = ports.Lacks(s.svc.host.cfg.Listening(pid), time.Now())
			if lacks == "" {
				lacks = s.svc.host.projects.Lacks(ctx, r)
			}
			if lacks == "" {
				return nil
			}
		}
		if time.Since(r.Cold.Starts).Abs() > limit {
			return noStart(errs.New(errs.Timeout, "%s after %s", lacks, limit).WithNext("if it needs longer, raise --freeze-deadline"))
		}
		if !wait.Sleep(ctx, pause) {
			return errs.New(errs.Conflict, "service %s is still starting: %s", s.svc.Name, lacks)
		}
	}
}

// started reports whether the start of r's program is complete, and then its main process, which is 0 if that is
// unknown.
func (s *Reservation) started(ctx context.Context, r records.Record) (pid int, up bool, err error) {
	if r.Service.Name == "" {
		st, err := s.keeper.State(ctx)
		switch {
		case ctx.Err() != nil:
			return 0, false, ctx.Err()
		case err != nil || st.Pid == 0:
			return 0, false, noStart(errs.New(errs.Failed, "its keeper or its worker has died meanwhile"))
		case st.Exited:
			end := restart.OwnEnd(st.At, supervisor.Exit{Known: st.Known, Code: st.Code, Signal: st.Signal})
			return 0, false, noStart(fmt.Errorf("it %s%s", &end, s.logStderrEnd(ctx)))
		}
		return st.Pid, true, nil
	}
	switch now, err := r.Service.Now(ctx); {
	case err != nil:
		return 0, false, err
	case now.Up:
		return now.Main, true, nil
	case now.Coming:
		return 0, false, nil
	case now.Exit.Known:
		end := workload.OwnEnd(time.Time{}, now.Exit.Code, now.Exit.Signal)
		return 0, false, noStart(fmt.Errorf("%s %s", r.Service, &end))
	default:
		return 0, false, noStart(fmt.Errorf("%s does not run (%s)", r.Service, cmp.Or(now.Failure, "it has ended")))
	}
}

// logStderrEnd puts the end of the program's standard error into the worker's log, because its output here is about to
// go. It returns words for a message that say so. Every viewer can read that message, so it quotes nothing.
func (s *Reservation) logStderrEnd(ctx context.Context) string {
	const most = 300
	var text strings.Builder
	// it may have none
	_ = output.Copy(ctx, s.svc.Name, s.svc.host.here.Store.Output(s.svc.Name), workerapi.LogOptions{Stream: "stderr", Tail: 2}, nil, &text)
	said := strings.Join(strings.Fields(text.String()), " ")
	if said == "" {
		return ""
	}
	s.svc.host.log.Warn("a workload has not started after a cold move", "workload", s.svc.Name, "stderr", said[max(0, len(said)-most):])
	return "; the end of its standard error is in the log of the target's worker"
}

// acceptStartedLocked is Accept for a cold move. The firewall barrier keeps clients out until Serve.
func (s *Reservation) acceptStartedLocked(ctx context.Context, r records.Record, epoch migration.Epoch) error {
	if r.State != records.Reserved {
		return nil
	}
	r.Epoch = epoch
	r.Started = time.Now().UTC()
	r.Last = &workload.End{Cause: workload.Restarted, At: r.Cold.Starts}
	if err := s.attach(ctx, &r); err != nil {
		return noStart(err)
	}
	if err := s.svc.host.here.Store.Put(r); err != nil {
		return noStart(err)
	}
	s.svc.follow()
	if err := s.svc.host.here.RemoveImages(s.svc.Name); err != nil {
		s.svc.host.log.Error("cannot remove a moved workload's images", "workload", s.svc.Name, "error", err)
	}
	return nil
}

// attach notes in r the process of the program that Start has launched, and has a keeper watch it.
func (s *Reservation) attach(ctx context.Context, r *records.Record) error {
	if service := r.Service; service.Name != "" {
		defer func() { r.Service = service }()
		if err := s.svc.host.here.Keeper(s.svc.Name).End(ctx); err != nil { // it may watch a tree already, for a worker that has died
			return err
		}
		return s.svc.host.driver(r.Spec).Lifecycle.Again(ctx, s.svc.host.here, r, new(resources.Undo)) // Discard undoes it
	}
	st, err := s.keeper.State(ctx)
	if err == nil && (st.Pid == 0 || st.Exited) {
		err = errs.New(errs.Failed, "it has ended at once%s", s.logStderrEnd(ctx))
	}
	if err != nil {
		return err
	}
	r.Runs(st.Pid, st.Birth, false)
	return s.svc.host.here.Address(r.Spec).Publish(ctx)
}

// Serve removes the barrier, and a fence that Start has left.
func (s *Reservation) Serve(ctx context.Context) error {
	if s.record.Cold == nil { // the migration has been confirmed
		return nil
	}
	if err := s.svc.host.here.Barriers.Lift(barrierOf(s.svc.host.here, s.record)); err != nil {
		return err
	}
	if r := s.svc.Record(); r.Cold.KeepsFence() && r.Alive() {
		return s.svc.host.here.Address(r.Spec).Publish(ctx)
	}
	return nil
}

// Bar keeps clients from these ports at the host's addresses, until Unbar or Discard. Both are idempotent.
func (s *Reservation) Bar(ctx context.Context, ports []workerapi.Listener) error {
	return s.svc.withLock(ctx, func() error {
		r := s.svc.Record()
		if r.Migration != s.id || r.State != records.Reserved {
			return errs.New(errs.Conflict, "migration %s has no place for service %s here any more", s.id, s.svc.Name)
		}
		r.Barred = ports
		if err := s.svc.host.here.Store.Put(r); err != nil {
			return err
		}
		return s.svc.host.here.Barriers.Raise(barrierOf(s.svc.host.here, r))
	})
}

// Unbar undoes Bar. Accept clears Record.Barred.
func (s *Reservation) Unbar() error { return s.svc.unbar(s.svc.Record()) }

func (svc *Service) unbar(r records.Record) error {
	if len(r.Barred) == 0 {
		return nil
	}
	return svc.host.here.Barriers.Lift(barrierOf(svc.host.here, r))
}

// endStartLocked undoes Start or Bar. The caller holds the workload's lock.
func (svc *Service) endStartLocked(ctx context.Context, r records.Record) error {
	if len(r.Barred) > 0 { // the tree may run behind its barrier
		if err := keeper.KillTree(ctx, cgroup.Group(r.Place.Cgroup), svc.host.here.Images(r.Spec.Name)); err != nil {
			return err
		}
		if err := barrierOf(svc.host.here, r).DestroyOrphans(); err != nil {
			svc.host.log.Warn("another move to this host may fail for some minutes", "workload", r.Spec.Name, "error", err)
		}
		return svc.unbar(r)
	}
	if r.Cold == nil || r.Cold.Starts.IsZero() {
		return nil
	}
	if r.Service.Name != "" {
		if err := r.Service.Disarm(ctx); err != nil {
			return err
		}
	}
	if group := cgroup.Group(r.Place.Cgroup); group.Populated() {
		if err := group.Kill(ctx); err != nil {
			return err
		}
	}
	if r.Service.Name != "" { // its start may still be waiting
		if err := r.Service.Stop(ctx); err != nil && errs.KindOf(err) != errs.NotFound {
			return err
		}
	}
	return svc.host.here.Barriers.Lift(barrierOf(svc.host.here, r))
}
