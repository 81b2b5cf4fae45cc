package service

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/keeper"
	"drover/worker/network/address"
	"drover/worker/network/queue"
	"drover/worker/probe"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/restore"
	"drover/worker/tree/cgroup"
)

// Reservation is what the target of a move has set up for the incoming tree.
type Reservation struct {
	svc    *Service
	id     migration.ID
	record records.Record
	keeper keeper.Keeper
	hold   engine.Hold
	*files.Receiver
	arrival driver.Arrival
	writing sync.Mutex // is held while files are written here

	datagrams queue.Datagrams // set by ExpectDatagrams
}

// Reserve creates what a tree is restored into: keeper, cgroup, network namespace with the fenced address, root,
// mounts and log files. A second call for the same migration returns the same reservation.
//
// common is nil unless the tree shares volumes with other members of its set. Reserve then waits for their calls.
//
// It first removes the ended copies of the workload, and of the other members of its set.
func (h *Host) Reserve(
	ctx context.Context, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID, c *volumes.Common,
) (*Reservation, error) {
	if err := errors.Join(inv.Spec.ValidateStored(), id.Valid()); err != nil {
		return nil, err
	}
	if err := h.forgetEndedMembers(ctx, inv); err != nil {
		return nil, err
	}
	svc := h.service(inv.Spec.Name)
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	old := svc.Record()
	if old.Migration == id && old.Role == migration.Target {
		return svc.reservationOf(ctx, old)
	}
	if err := old.NotOlder(epoch); err != nil {
		return nil, err
	}
	if err := h.cfg.Fit(); err != nil && !inv.Cold {
		return nil, errs.New(errs.KindOf(err), "make place for service %s: %w", svc.Name, err)
	}
	switch {
	case old.State == records.Reserved:
		return nil, errs.New(errs.Conflict, "service %s is just moving to this host, with migration %s", svc.Name, old.Migration)
	case old.State == workload.Fenced:
		return nil, errs.New(errs.Conflict, "service %s left a stopped copy on this host when it moved away", svc.Name).
			WithNext("remove it with `drover rm %s --host HOST`, by this host's name", svc.Name)
	case old.Alive():
		return nil, errs.New(errs.Conflict, "service %s has a copy on this host, %s", svc.Name, old.State).
			WithNext("remove it with `drover rm --force %s`", svc.Name)
	case old.State != records.Gone:
		if err := svc.forgetEndedLocked(ctx); err != nil {
			return nil, err
		}
		old = svc.Record()
	}
	s, err := svc.reserve(ctx, old, inv, epoch, id, c)
	if err != nil {
		return nil, errs.New(errs.KindOf(err), "make place for service %s: %w", svc.Name, err)
	}
	return s, nil
}

// reserve creates a reservation in place of the record old. It stores the record before it makes anything, so that the
// next worker can clean up after a crash. The caller holds the lock.
func (svc *Service) reserve(
	ctx context.Context, old records.Record, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID, c *volumes.Common,
) (*Reservation, error) {
	svc.unfilled.Store(nil)
	old.Service.Returns = false // the service stays disarmed for the incoming tree
	r := records.Record{
		Spec: inv.Spec, Epoch: epoch, State: records.Reserved, Boot: svc.host.boot,
		Migration: id, Role: migration.Target, KeepStopped: inv.StaysStopped(), Options: inv.Options, Service: old.ServiceFor(inv.Spec),
		Began: inv.Started, Packages: inv.Packages,
	}
	r.Probation = r.Spec.Restart != "" || r.Spec.Traits().Sandboxed && !inv.Cold
	r.Expected.Ports = probe.Lasting(inv.Served())
	r.Place = resources.Awaited(inv.SingleFiles, c)
	d := svc.host.driver(r.Spec)
	if err := d.Target.Expect(ctx, svc.host.here, &r, inv); err != nil {
		return nil, err
	}
	if err := resources.MayUse(r.Place); err != nil {
		return nil, err
	}
	lacking, err := resources.LinksOn(svc.host.here).Check(ctx, r.Spec, inv.Links)
	if err != nil {
		return nil, err
	}
	if !inv.Cold {
		planPids(svc.host.log, &r, inv.HostPids())
	} else if err := expectCold(&r, inv); err != nil {
		return nil, err
	}
	var u resources.Undo
	defer u.Run(ctx, svc.host.log)
	u.Add(func(context.Context) error {
		svc.putBackLocked(old, r.Service)
		return nil
	})
	u.Add(func(ctx context.Context) error { return svc.destroy(ctx, r, resources.MoveAway) })
	if err := svc.host.here.Store.Put(r); err != nil {
		return nil, err
	}
	if err := svc.host.access.Arrive(ctx, r.Spec, inv.Firewall, inv.SetAddresses); err != nil {
		return nil, err
	}
	if r.Service.Arrives {
		if err := cmp.Or(r.Service.Disarm(ctx), checkNotRunning(ctx, r)); err != nil {
			return nil, err
		}
	}
	if err := resources.MakeVolumeParents(&r.Place, inv.Access); err != nil {
		return nil, err
	}
	if err := svc.host.here.ReceiveCommonVolumes(ctx, &r, func() error { return svc.host.here.Store.Put(r) }); err != nil {
		return nil, err
	}
	if _, err := resources.LinksOn(svc.host.here).Make(&r, lacking, inv.Access); err != nil {
		return nil, err
	}
	if err := svc.host.here.Store.Put(r); err != nil { // record drover's directories before filling them
		return nil, err
	}
	if _, err := d.Target.Prepare(ctx, svc.host.here, &r); err != nil {
		return nil, err
	}
	if err := svc.host.here.AwaitPrograms(&r, inv.Mounts); err != nil {
		return nil, err
	}
	svc.host.here.PrepareLimits(r, inv.Settings.Limits) // now, to keep it out of the pause
	if err := svc.host.here.MakeImages(svc.Name); err != nil {
		return nil, err
	}
	if err := svc.host.here.Store.Put(r); err != nil {
		return nil, err
	}
	svc.host.servers.Arrive(svc.Name, inv.Servers, slices.Collect(maps.Keys(inv.Members)))
	s, err := svc.reservationOf(ctx, r)
	if err != nil {
		return nil, err
	}
	u.Keep()
	return s, nil
}

// reservationOf returns the reservation that the record r describes, with any hold that its keeper has.
func (svc *Service) reservationOf(ctx context.Context, r records.Record) (*Reservation, error) {
	d := svc.host.driver(r.Spec)
	s := &Reservation{svc: svc, id: r.Migration, record: r, keeper: svc.host.here.Keeper(svc.Name), arrival: d.Target.Arrive(svc.host.here, r)}
	s.Receiver = &files.Receiver{Workload: svc.Name, List: d.Inspector.Files(svc.host.here, r)}
	if r.Spec.Traits().OwnTmpfs {
		s.Staging = svc.host.here.Staging(svc.Name)
	}
	if _, err := svc.host.here.Spawn(ctx, r.Spec, r.Place); err != nil {
		return nil, err
	}
	var err error
	if s.hold, err = s.keeper.HoldOf(ctx, true); err != nil {
		return nil, errs.New(errs.KindOf(err), "ask the keeper of service %s: %w", svc.Name, err)
	}
	return s, nil
}

// Cgroup returns the path of the tree's cgroup.
func (s *Reservation) Cgroup() string { return s.record.Place.Cgroup }

// Images returns this move's directory of images, which is on a tmpfs and private to root.
func (s *Reservation) Images() string { return s.svc.host.here.Images(s.svc.Name) }

// Hold returns the hold that the keeper has from before this worker started, or nil.
func (s *Reservation) Hold() engine.Hold { return s.hold }

// Restore returns what rebuilds the tree in the reservation.
func (s *Reservation) Restore() restore.Restore {
	return restore.Restore{Host: s.svc.host.here, Record: s.record, Keeper: s.keeper, Arrival: s.arrival}
}

// Filler returns the tree's filler, which need not exist.
func (s *Reservation) Filler() restore.Filler {
	f := s.svc.filler()
	f.Failure = func() error { return *cmp.Or(s.svc.unfilled.Load(), new(error)) }
	return f
}

// NetNS returns the path of the tree's network namespace, or "".
func (s *Reservation) NetNS() string {
	return s.svc.host.driver(s.record.Spec).Inspector.NetNS(s.svc.host.here, s.record)
}

// Kill kills the tree, held or not, and waits until no process is left. Its files stay. Idempotent.
func (s *Reservation) Kill(ctx context.Context) error {
	r := s.svc.Record()
	if r.Migration != s.id || r.Role != migration.Target || r.Place.Cgroup == "" {
		return nil
	}
	return s.keeper.KillTree(ctx, cgroup.Group(r.Place.Cgroup), s.Images())
}

// Accept records the released tree as this host's workload at the new epoch, lifts the fence and announces the
// address, unless the tree has crashed. pid is the tree's root; stopped is true if it was released stopped.
//
// epoch is that of the verdict.
func (s *Reservation) Accept(ctx context.Context, pid int, epoch migration.Epoch, stopped bool) error {
	unlock, err := s.svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := s.svc.Record()
	if r.Migration != s.id || r.Role != migration.Target {
		return errs.New(errs.Conflict, "migration %s has no place for service %s here any more", s.id, s.svc.Name)
	}
	if err := r.NotOlder(epoch); err != nil {
		return err
	}
	if r.Cold != nil {
		return s.acceptStartedLocked(ctx, r, epoch)
	}
	first := r.State == records.Reserved
	crashed := false
	if first {
		st, err := s.keeper.State(ctx)
		if err != nil {
			return err
		}
		if st.Pid != pid {
			return errs.New(errs.Conflict, "the keeper of service %s has process %d, not %d", s.svc.Name, st.Pid, pid)
		}
		r.Epoch = epoch
		r.Started = time.Now().UTC()
		r.Barred = nil
		r.Runs(pid, st.Birth, stopped)
		crashed = st.Exited && (st.Signal != 0 || st.Known && st.Code != 0)
		s.followDatagrams()
	}
	// Unfence before saving, because the tree is unreachable until then. A restarted worker repeats both. A tree that has
	// crashed stays fenced: this host would reset the connections that the source is about to take back.
	if !crashed {
		if err := s.svc.host.here.Address(r.Spec).Publish(ctx); err != nil {
			return err
		}
	}
	if err := s.svc.host.here.Store.Put(r); err != nil {
		return err
	}
	if first {
		s.svc.follow()
	}
	// The tree runs: what follows is tidying up.
	if err := s.LeaveTmpfs(ctx); err != nil {
		s.svc.host.log.Error("files of a moved workload stay in memory if it unmounts them", "workload", s.svc.Name, "error", err)
	}
	if err := s.svc.host.here.RemoveImages(s.svc.Name); err != nil {
		s.svc.host.log.Error("cannot remove a moved workload's images", "workload", s.svc.Name, "error", err)
	}
	s.record = r
	return nil
}

// rootState reports whether the accepted tree's root still runs, or else how it has ended.
func (s *Reservation) rootState() (alive bool, code *int, signal int) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	r := s.svc.Record()
	if r.Migration != s.id || r.Pid == 0 {
		return false, nil, 0
	}
	known := func(known bool, code int) *int {
		if !known {
			return nil
		}
		return &code
	}
	st, err := s.keeper.State(ctx)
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
func (s *Reservation) Discard(ctx context.Context) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	unlock, err := s.svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := s.svc.Record()
	if r.Migration != s.id || r.Role != migration.Target {
		return nil
	}
	// From here on, the tree's death is not reported as a workload's exit.
	r.State = records.Reserved
	r.Undoing = true
	if r.Cold != nil {
		r.ChangeCold(func(c *records.Cold) { c.Discarded = true })
	}
	if err := s.svc.host.here.Store.Put(r); err != nil {
		return err
	}
	if err := s.svc.endStartLocked(ctx, r); err != nil {
		return err
	}
	if err := s.svc.forget(ctx, r, resources.MoveAway); err != nil {
		return err
	}
	_ = s.svc.host.local.Conclude(ctx) // its check repeats that, and reports an error
	return nil
}

// Keep hands a tree that was a service on its source to this host's service manager, in the background. It is
// called when the migration is confirmed. A tree that has crashed is started again. Idempotent.
func (s *Reservation) Keep(ctx context.Context) error {
	unlock, err := s.svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	r := s.svc.Record()
	if r.Migration != s.id || r.Role != migration.Target {
		return nil
	}
	if r.State == records.Reserved && r.Cold == nil {
		if err := s.svc.unbar(r); err != nil {
			return err
		}
		r.Barred = nil
		r = s.acceptDeadLocked(ctx, r)
	}
	if err := s.unfenceCrashed(ctx, r); err != nil {
		return err
	}
	s.svc.host.here.SweepPrograms(ctx, r)
	defer s.svc.host.attached.Confirm(ctx, s.svc.Name, s.id) // last, because a job may use the service's unit
	defer s.svc.host.local.Confirm(ctx, s.svc.Name, s.id)
	r.Expected.IsDue = true
	if !r.Service.Arrives && !r.Probation && r.Cold == nil {
		s.svc.keepLocked(r)
		return nil
	}
	r.Apply(s.svc.host.boot, restart.MovedIn{Crashed: r.Cold == nil && canRestart(r) && s.hasCrashed()})
	r.Cold = nil
	r.Service.Cold = false
	if err := s.svc.host.here.Store.Put(r); err != nil {
		return err
	}
	soon, cancel := context.WithTimeout(ctx, resources.EndTime)
	defer cancel()
	_ = s.svc.rearmLocked(soon) // try before the migration ends; Supervise retries and logs
	s.svc.supervise()
	return nil
}

// unfenceCrashed lifts the fence that Accept has left around a crashed tree, if its end is not recorded yet. An end that
// is recorded after the move keeps the address as it is, for the service's next tree.
func (s *Reservation) unfenceCrashed(ctx context.Context, r records.Record) error {
	at := s.svc.host.here.Address(r.Spec)
	if !r.Alive() || r.State == workload.Fenced || !address.IsOnlyFenced(at) {
		return nil
	}
	if alive, _, _ := s.rootState(); alive {
		return nil
	}
	return at.Publish(ctx)
}
