package service

import (
	"context"
	"path/filepath"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/worker/driver/container/manager"
	"drover/worker/host"
	"drover/worker/records"
	"drover/worker/resources"
)

// rearmLocked gives a service that is marked records.Service.Returns back to its manager, together with its tree if it
// has one. If the manager would have restarted the service while it was disarmed, a start becomes due.
func (svc *Service) rearmLocked(ctx context.Context) error {
	r := svc.Record()
	s := r.Service
	if !s.Returns || r.State == workload.Fenced { // the guard disarms that one again
		return nil
	}
	if r.Listed() && r.RestartState(svc.host.boot).PinExpired() { // it may be recovered elsewhere, and may have no pin yet
		r.Service.Returns = false
		return svc.host.here.Store.Put(r)
	}
	if err := svc.finishStopLocked(ctx, r); err != nil {
		return err
	}
	if s.Boots && s.Disarmed && r.Listed() && (!r.Place.Foreign || s.Enables) { // it has come from another host
		if err := s.Enable(ctx); err != nil {
			return err
		}
	}
	if r.Alive() {
		if svc.host.here.Keeper(svc.Name).Dumped() { // it may be paused, and a watchdog would kill it
			return errs.New(errs.Conflict, "something is left of the last checkpoint of service %s", svc.Name)
		}
		owns, err := svc.handToManager(ctx, &r)
		if err != nil {
			return err
		}
		if !owns {
			r.Service.Returns = false
			return svc.host.here.Store.Put(r)
		}
	}
	s.Pinned = s.Pinned && r.Listed()
	if s.Pinned { // one that has just come has no pin yet
		if err := s.Pin(ctx); err != nil {
			return err
		}
	}
	if err := svc.host.here.InstallUnit(ctx, r); err != nil {
		return err
	}
	if s.Disarmed { // Rearm then has systemd read it; else guardData does both
		if err := s.WriteDataCheck(svc.Name, resources.DataDirs(r)); err != nil {
			return err
		}
	}
	state, err := s.Rearm(ctx)
	if err == nil && r.HasEnded() { // its container may have been removed
		err = manager.ReinstateStarts(svc.host.driver(r.Spec).Guard.Guarded(r))
	}
	if err != nil {
		return err
	}
	if !s.Pinned {
		if err := s.Unpin(ctx); err != nil {
			return err
		}
	}
	r.Apply(svc.host.boot, restart.Rearmed{
		Policy: restart.ManagerPolicy(state.Restart), Exit: state.Exit, StartRefused: state.Wanted, Unrecorded: svc.unrecordedExit(ctx, r),
	})
	r.Service = (records.Service{Service: s.Service, Pinned: s.Pinned, Boots: s.Boots})
	if r.State == records.Gone {
		r.Service = records.Service{}
	}
	return svc.host.here.Store.Put(r)
}

// unrecordedExit returns the exit of r's tree if that has ended while e was locked, and no answer otherwise.
func (svc *Service) unrecordedExit(ctx context.Context, r records.Record) (exit restart.Answer[restart.Exit]) {
	if !r.Alive() || !resources.GonePid(r.Pid) && resources.SameProcess(r.Pid, r.Birth) {
		return exit
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	s, err := svc.awaitEnd(ctx, r.Pid, r.Birth)
	if err != nil { // only its first thread has ended
		return exit
	}
	return restart.Is(restart.Exit{Known: s.Known, Code: s.Code, Signal: s.Signal})
}

// handToManager hands a tree that was restored into its service's cgroup to the service manager. It reports whether the
// manager owns the tree.
func (svc *Service) handToManager(ctx context.Context, r *records.Record) (bool, error) {
	owns, err := r.Service.Owns(ctx, r.Pid)
	if err != nil {
		return false, err
	}
	offer, err := r.Service.Offer(ctx)
	if err != nil || offer.Cgroup == "" || filepath.Join(svc.host.here.Mount, offer.Cgroup) != r.Place.Cgroup {
		return owns, err
	}
	if !owns && r.State != workload.Running { // a watchdog would kill it
		return false, nil
	}
	if !owns {
		if err := svc.reparentToInit(ctx, *r); err != nil {
			return false, err
		}
		if err := r.Service.TakeOver(ctx, r.Pid); err != nil {
			svc.host.notTakenOver.Store(svc.Name, failedTakeOver{r.Pid, err})
			return false, err
		}
		svc.host.notTakenOver.Delete(svc.Name)
		svc.host.log.Info("a service was taken over by its manager", "workload", svc.Name, "service", r.Service.Name, "pid", r.Pid)
	}
	r.Place.Foreign = true // the cgroup is the manager's to remove from now on
	return true, nil
}

// failedTakeOver is the last failure to hand a tree to its manager.
type failedTakeOver struct {
	pid int
	err error
}

// takeOverProblem returns the problem that r's tree runs unsupervised. The follower keeps trying meanwhile.
func (h *Host) takeOverProblem(r records.Record) (reason.Reason, bool) {
	value, _ := h.notTakenOver.Load(r.Spec.Name)
	failed, has := value.(failedTakeOver)
	if !has || failed.pid != r.Pid || !r.Alive() || !r.Service.Returns {
		return reason.Reason{}, false
	}
	return host.Unrepaired("the supervision of service "+r.Spec.Name+", which nothing would restart", failed.err), true
}
