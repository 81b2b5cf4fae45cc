package workloads

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"drover/engine"
	"drover/engine/lazy"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/driver"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/files"
	"drover/worker/internal/files/volumes"
	"drover/worker/internal/hooks/treestate"
	"drover/worker/internal/keeper"
	"drover/worker/internal/snapshot"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree"
)

// reservation implements tree.Reservation.
type reservation struct {
	h      *Host
	e      *entry
	id     migration.ID
	rec    records.Record
	client *keeper.Client
	hold   engine.Hold
	*files.Receiver
	arrival driver.Arrival
	writing sync.Mutex // is held while files are written here
}

// Reserve implements tree.Host. It first removes an exited workload of the same name.
func (h *Host) Reserve(ctx context.Context, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID, c *volumes.Common) (tree.Reservation, error) {
	if err := errors.Join(inv.Spec.ValidateStored(), id.Valid()); err != nil {
		return nil, err
	}
	e := h.entry(inv.Spec.Name)
	done, err := e.take(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	old := h.record(e)
	if old.Migration == id && old.Role == migration.Target {
		return h.reservationOf(ctx, e, old)
	}
	if err := old.NotOlder(epoch); err != nil {
		return nil, err
	}
	if err := h.cfg.Fit(); err != nil && !inv.Cold {
		return nil, errs.New(errs.KindOf(err), "make place for workload %s: %w", e.name, err)
	}
	switch {
	case old.State == records.Reserved:
		return nil, errs.New(errs.Conflict, "workload %s is just moving to this host, with migration %s", e.name, old.Migration)
	case old.State == workload.Fenced:
		return nil, errs.New(errs.Conflict, "workload %s left a stopped tree on this host when it moved away", e.name).
			WithNext("remove it with `drover rm %s --host HOST`, by this host's name", e.name)
	case old.Alive():
		return nil, errs.New(errs.Conflict, "workload %s has a tree on this host, %s", e.name, old.State).WithNext("remove it with `drover rm --force %s`", e.name)
	case old.State != records.Gone:
		if err := h.retire(ctx, &old, records.ByCession); err != nil { // no rollback may arm it on these files
			return nil, err
		}
		old.Stopping = records.ByCession // also if it was stopped before: its shared memory gives way
		if err := h.forgetOutlived(ctx, e, old); err != nil {
			return nil, err
		}
		old = h.record(e)
	}
	s, err := h.reserve(ctx, e, old, inv, epoch, id, c)
	if err != nil {
		return nil, errs.New(errs.KindOf(err), "make place for workload %s: %w", e.name, err)
	}
	return s, nil
}

func (h *Host) reserve(
	ctx context.Context, e *entry, old records.Record, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID, c *volumes.Common,
) (*reservation, error) {
	old.Service.Returns = false // the service stays disarmed for the incoming tree
	r := records.Record{
		Spec: inv.Spec, Epoch: epoch, State: records.Reserved, Boot: h.boot,
		Migration: id, Role: migration.Target, KeepStopped: inv.StaysStopped(), Options: inv.Options, Service: old.ServiceFor(inv.Spec),
		Began: inv.Started,
	}
	r.Probation, r.Place = r.Spec.Restart != "", resources.Awaited(inv.SingleFiles)
	d := drivers.For(r.Spec)
	if err := d.Target.Expect(ctx, h.here, &r, inv); err != nil {
		return nil, err
	}
	if err := resources.MayUse(r.Place); err != nil {
		return nil, err
	}
	resources.PlanCommonVolumes(&r.Place, c)
	if !inv.Cold {
		h.planPids(&r, inv.HostPids())
	} else if err := expectCold(&r, inv); err != nil {
		return nil, err
	}
	var u resources.Undo
	defer u.Run(ctx, h.log)
	u.Add(func(context.Context) error {
		return h.putBack(e, old, r.Service)
	})
	u.Add(func(ctx context.Context) error { return h.remove(ctx, r, resources.MoveAway) })
	if err := h.store.Put(r); err != nil {
		return nil, err
	}
	if r.Service.Arrives {
		if err := cmp.Or(r.Service.Disarm(ctx), notRunning(ctx, r)); err != nil {
			return nil, err
		}
	}
	if err := h.here.ReceiveCommonVolumes(ctx, &r, func() error { return h.store.Put(r) }); err != nil {
		return nil, err
	}
	if err := h.store.Put(r); err != nil { // record drover's directories before filling them
		return nil, err
	}
	if _, err := d.Target.Prepare(ctx, h.here, &r); err != nil {
		return nil, err
	}
	if err := h.here.AwaitPrograms(&r, inv.Mounts); err != nil {
		return nil, err
	}
	h.here.PrepareLimits(r, inv.Settings.Limits) // now, to keep it out of the blackout
	if err := h.here.MakeImages(e.name); err != nil {
		return nil, err
	}
	if err := h.store.Put(r); err != nil {
		return nil, err
	}
	s, err := h.reservationOf(ctx, e, r)
	if err != nil {
		return nil, err
	}
	u.Keep()
	return s, nil
}

// putBack restores the record old after an incoming tree has failed. s is its service, which is rearmed if it was armed.
func (h *Host) putBack(e *entry, old records.Record, s records.Service) error {
	if s.New {
		old.Service = s
		old.Service.Departs()
	}
	defer h.giveBack(e)
	return h.store.Put(old)
}

func (h *Host) reservationOf(ctx context.Context, e *entry, r records.Record) (*reservation, error) {
	d := drivers.For(r.Spec)
	s := &reservation{h: h, e: e, id: r.Migration, rec: r, client: h.here.Keeper(e.name), arrival: d.Target.Arrive(h.here, r)}
	if s.Receiver = (&files.Receiver{Workload: e.name, List: d.Inspector.Files(h.here, r)}); r.Spec.Traits().OwnTmpfs {
		s.Staging = h.here.Staging(e.name)
	}
	if _, err := h.here.Spawn(ctx, r.Spec, r.Place); err != nil {
		return nil, err
	}
	var err error
	if s.hold, err = s.client.HoldOf(ctx, true); err != nil {
		return nil, errs.New(errs.KindOf(err), "ask the keeper of workload %s: %w", e.name, err)
	}
	return s, nil
}

func (s *reservation) Process() tree.TargetProcess     { return s }
func (s *reservation) Filler() tree.Filler             { return s }
func (s *reservation) Files() tree.TargetFiles         { return s }
func (s *reservation) Container() tree.TargetContainer { return s }
func (s *reservation) Program() tree.TargetProgram     { return s }

func (s *reservation) Cgroup() string          { return s.rec.Place.Cgroup }
func (s *reservation) Options() engine.Options { return s.arrival.Options() }
func (s *reservation) Hold() engine.Hold       { return s.hold }
func (s *reservation) Images() string          { return s.h.here.Images(s.e.name) }

// NetNS implements tree.TargetProcess.
func (s *reservation) NetNS() string { return drivers.For(s.rec.Spec).Inspector.NetNS(s.h.here, s.rec) }

func (s *reservation) Engine() engine.Engine {
	return driver.RestoreEngine(s.h.here, s.rec, s.arrival, s.client, nil)
}

func (s *reservation) Inherit() map[string]string {
	if path := s.h.here.Address(s.rec.Spec).NetNS(); path != "" {
		return map[string]string{treestate.NetKey: path}
	}
	return nil
}

// Accept implements tree.Reservation. epoch is that of the verdict.
func (s *reservation) Accept(ctx context.Context, pid int, epoch migration.Epoch, stopped bool) error {
	done, err := s.e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := s.h.record(s.e)
	if r.Migration != s.id || r.Role != migration.Target {
		return errs.New(errs.Conflict, "migration %s has no place for workload %s here any more", s.id, s.e.name)
	}
	if err := r.NotOlder(epoch); err != nil {
		return err
	}
	if r.Cold != nil {
		return s.acceptStarted(ctx, r, epoch)
	}
	first := r.State == records.Reserved
	if first {
		st, err := s.client.State(ctx)
		if err != nil {
			return err
		}
		if st.Pid != pid {
			return errs.New(errs.Conflict, "the keeper of workload %s has process %d, not %d", s.e.name, st.Pid, pid)
		}
		r.Epoch, r.Started = epoch, time.Now().UTC()
		r.Runs(pid, st.Birth, stopped)
	}
	// Unfence before saving, because the tree is unreachable until then. After a crash both are repeated.
	if err := s.h.here.Address(r.Spec).Publish(ctx); err != nil {
		return err
	}
	if err := s.h.store.Put(r); err != nil {
		return err
	}
	if first {
		s.h.follow(s.e)
	}
	// The tree runs: what follows is tidying up.
	if err := s.LeaveTmpfs(ctx); err != nil {
		s.h.log.Error("files of a moved workload stay in memory if it unmounts them", "workload", s.e.name, "error", err)
	}
	if err := s.h.here.RemoveImages(s.e.name); err != nil {
		s.h.log.Error("cannot remove a moved workload's images", "workload", s.e.name, "error", err)
	}
	s.rec = r
	return nil
}

// Alive reports whether the accepted tree's root still runs.
func (s *reservation) Alive() (alive bool, code *int, signal int) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	r := s.h.record(s.e)
	if r.Migration != s.id || r.Pid == 0 {
		return false, nil, 0
	}
	known := func(known bool, code int) *int {
		if !known {
			return nil
		}
		return &code
	}
	st, err := s.client.State(ctx)
	switch {
	case err == nil && st.Pid == r.Pid && st.Exited:
		return false, known(st.Known, st.Code), st.Signal
	case err == nil && st.Pid == r.Pid:
		return true, nil, 0
	case r.State == workload.Exited:
		return false, known(r.ExitKnown, r.ExitCode), r.Signal
	}
	return resources.SameProcess(r.Pid, r.Birth) && !resources.GonePid(r.Pid), nil, 0
}

// Discard removes the reservation and its tree, even an accepted one. Idempotent.
func (s *reservation) Discard(ctx context.Context) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	done, err := s.e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := s.h.record(s.e)
	if r.Migration != s.id || r.Role != migration.Target {
		return nil
	}
	// From here on, the tree's death is not reported as a workload's exit.
	if r.State = records.Reserved; r.Cold != nil {
		r.ChangeCold(func(c *records.Cold) { c.Discarded = true })
	}
	if err := s.h.store.Put(r); err != nil {
		return err
	}
	if err := s.h.endStart(ctx, r); err != nil {
		return err
	}
	return s.h.forget(ctx, s.e, r, resources.MoveAway)
}

// Vacate implements tree.Host.
func (h *Host) Vacate(ctx context.Context, id migration.ID) error {
	e := h.moved(id)
	if e == nil {
		return nil
	}
	done, err := e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := h.record(e)
	if r.Migration != id || r.Boot == h.boot {
		return nil
	}
	h.retireFiles(ctx, r)
	return h.forget(ctx, e, r, resources.MoveAway)
}

// Fills implements tree.Filler.
func (s *reservation) Fills(ctx context.Context) error {
	return snapshot.FillerOf(s.h.here, s.e.name).Possible(ctx)
}

// Fill implements tree.Filler.
func (s *reservation) Fill(ctx context.Context, memory lazy.Files, eager bool) (letGo func(), err error) {
	return snapshot.FillerOf(s.h.here, s.e.name).Start(ctx, s.Cgroup(), memory, eager)
}

// Filling implements tree.Filler.
func (s *reservation) Filling() (tree.Filling, error) {
	return snapshot.FillerOf(s.h.here, s.e.name).Filling()
}
