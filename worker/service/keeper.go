package service

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	"drover/internal/wait"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/resources"
)

// awaitEnd waits for the end of a tree, and returns how it ended, or ctx's error. It replaces a keeper that dies
// meanwhile. pid and birth, the start time, identify the tree's root.
func (svc *Service) awaitEnd(ctx context.Context, pid int, birth uint64) (keeper.State, error) {
	for {
		s, err := svc.host.here.Keeper(svc.Name).Wait(ctx)
		switch {
		case ctx.Err() != nil:
			return s, ctx.Err()
		case err == nil && (s.Pid == pid || s.Birth == birth):
			return s, nil
		case err == nil:
			return keeper.State{Exited: true}, nil // the keeper has another tree by now
		}
		if r := svc.Record(); r.Pid != pid || r.Birth != birth { // drover no longer manages that tree
			return s, nil
		}
		if resources.GonePid(pid) || !resources.SameProcess(pid, birth) {
			s, err := keeper.ReadState(svc.host.here.KeeperDir(svc.Name))
			if err == nil && s.Exited && s.Pid == pid {
				return s, nil
			}
			return keeper.State{Pid: pid, Exited: true, At: time.Now().UTC()}, nil
		}
		if !svc.keeperQuits.Swap(false) {
			svc.host.log.Warn("a keeper has died: its tree gets another", "workload", svc.Name, "error", err)
		}
		if err := svc.replaceKeeper(ctx, pid, birth); err != nil {
			svc.host.log.Error("a tree has no keeper", "workload", svc.Name, "error", err)
			if !wait.Sleep(ctx, time.Second) { // there is no event to wait for
				return s, ctx.Err()
			}
		}
	}
}

// replaceKeeper starts another keeper for a tree that lives. If the tree has ended meanwhile, it ends that keeper again: the
// tree's clean-up may be past that step.
func (svc *Service) replaceKeeper(ctx context.Context, pid int, birth uint64) error {
	r := svc.Record()
	_, absent := svc.host.here.Keeper(svc.Name).Pid(ctx)
	k, err := svc.host.here.Spawn(ctx, r.Spec, r.Place)
	if err != nil {
		return err
	}
	if err = k.Watch(ctx, pid, birth); err != nil && errs.KindOf(err) == errs.NotFound && absent != nil {
		return errors.Join(err, svc.host.here.QuitKeeper(ctx, svc.Name))
	}
	return err
}

// reparentToInit reparents a restored tree's root to the host's init, because a service manager sees only its own
// children exit. It does so by replacing the keeper, which is the parent.
func (svc *Service) reparentToInit(ctx context.Context, r records.Record) error {
	for end := time.Now().Add(resources.EndTime); ; {
		p, err := proc.Stat(r.Pid)
		if err != nil || p.Parent == 1 {
			return err
		}
		if err := svc.changeKeeper(ctx, r); err != nil {
			return err
		}
		if time.Now().After(end) {
			return errs.New(errs.Timeout, "process %d has the parent %d, not the host's first process", r.Pid, p.Parent)
		}
	}
}

// changeKeeper ends the keeper of a tree, and gives it a new one.
func (svc *Service) changeKeeper(ctx context.Context, r records.Record) error {
	svc.keeperQuits.Store(true)
	if err := svc.host.here.QuitKeeper(ctx, svc.Name); err != nil {
		return err
	}
	return svc.replaceKeeper(ctx, r.Pid, r.Birth)
}

// upgradeKeeperLocked gives a tree a keeper of this release if it allows that, and its own may be unable to dump it.
func (svc *Service) upgradeKeeperLocked(ctx context.Context) error {
	r := svc.Record()
	if r.State != workload.Running || !r.Watched().AllowsNewKeeper() || !svc.hasOutdatedKeeper(ctx, r) {
		return nil
	}
	return errs.Wrap(svc.changeKeeper(ctx, r), "give service %s a keeper of this release", svc.Name)
}

// hasOutdatedKeeper reports whether r's keeper is too old to dump, or to dump all state. A unit's also counts if it runs another program than the
// worker, because it may not know the unit's sandbox. A missing keeper does not count: the dump starts one.
func (svc *Service) hasOutdatedKeeper(ctx context.Context, r records.Record) bool {
	k := svc.host.here.Keeper(r.Spec.Name)
	if isUnit := r.Place.Foreign && r.Service.Name != "" && !r.Spec.IsContainer(); !isUnit {
		if r.Watched().GetsNewestKeeper() {
			format, err := k.Format(ctx)
			return err == nil && format < protocol.Current
		}
		tooOld, _ := k.IsTooOld(ctx)
		return tooOld
	}
	pid, err := k.Pid(ctx)
	if err != nil {
		return false
	}
	theirs, err := os.Stat(proc.Path(pid, "exe"))
	if err != nil {
		return false
	}
	ours, err := os.Stat(cmp.Or(svc.host.here.Binary, "/proc/self/exe"))
	return err == nil && !os.SameFile(theirs, ours)
}
