package service

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"sync/atomic"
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

// The code in keeper*.go makes sure that each process tree has a keeper: the helper process (worker/keeper) that
// waits for the tree's exit and runs CRIU for it, and that survives a restart of the worker. Start with AwaitEnd.

// Keepers watches and replaces the keepers of a host's trees.
type Keepers struct {
	Here *resources.Host
	Log  *slog.Logger

	quitting Table[atomic.Bool] // the keeper was told to quit, so its end deserves no warning
}

// AwaitEnd waits for the end of a tree, and returns how it ended, or ctx's error. It replaces a keeper that dies
// meanwhile. pid and birth, the start time, identify the tree's root.
func (ks *Keepers) AwaitEnd(ctx context.Context, e *Entry, pid int, birth uint64) (keeper.State, error) {
	for {
		s, err := ks.Here.Keeper(e.Name).Wait(ctx)
		switch {
		case ctx.Err() != nil:
			return s, ctx.Err()
		case err == nil && (s.Pid == pid || s.Birth == birth):
			return s, nil
		case err == nil:
			return keeper.State{Exited: true}, nil // the keeper has another tree by now
		}
		if r := e.Record(); r.Pid != pid || r.Birth != birth { // drover no longer manages that tree
			return s, nil
		}
		if resources.GonePid(pid) || !resources.SameProcess(pid, birth) {
			s, err := keeper.ReadState(ks.Here.KeeperDir(e.Name))
			if err == nil && s.Exited && s.Pid == pid {
				return s, nil
			}
			return keeper.State{Pid: pid, Exited: true, At: time.Now().UTC()}, nil
		}
		if !ks.quitting.Of(e).Swap(false) {
			ks.Log.Warn("a keeper has died: its tree gets another", "workload", e.Name, "error", err)
		}
		if err := ks.Replace(ctx, e, pid, birth); err != nil {
			ks.Log.Error("a tree has no keeper", "workload", e.Name, "error", err)
			if !wait.Sleep(ctx, time.Second) { // there is no event to wait for
				return s, ctx.Err()
			}
		}
	}
}

// Replace starts another keeper for a tree that lives. If the tree has ended meanwhile, it ends that keeper again: the
// tree's clean-up may be past that step.
func (ks *Keepers) Replace(ctx context.Context, e *Entry, pid int, birth uint64) error {
	r := e.Record()
	_, absent := ks.Here.Keeper(e.Name).Pid(ctx)
	k, err := ks.Here.Spawn(ctx, r.Spec, r.Place)
	if err != nil {
		return err
	}
	if err = k.Watch(ctx, pid, birth); err != nil && errs.KindOf(err) == errs.NotFound && absent != nil {
		return errors.Join(err, ks.Here.QuitKeeper(ctx, e.Name))
	}
	return err
}

// ReparentToInit reparents a restored tree's root to the host's init, because a service manager sees only its own
// children exit. It does so by replacing the keeper, which is the parent.
func (ks *Keepers) ReparentToInit(ctx context.Context, e *Entry, r records.Record) error {
	for end := time.Now().Add(resources.EndTime); ; {
		p, err := proc.Stat(r.Pid)
		if err != nil || p.Parent == 1 {
			return err
		}
		if err := ks.change(ctx, e, r); err != nil {
			return err
		}
		if time.Now().After(end) {
			return errs.New(errs.Timeout, "process %d has the parent %d, not the host's first process", r.Pid, p.Parent)
		}
	}
}

// change ends the keeper of a tree, and gives it a new one.
func (ks *Keepers) change(ctx context.Context, e *Entry, r records.Record) error {
	ks.quitting.Of(e).Store(true)
	if err := ks.Here.QuitKeeper(ctx, e.Name); err != nil {
		return err
	}
	return ks.Replace(ctx, e, r.Pid, r.Birth)
}

// UpgradeLocked gives a tree a keeper of this release if it allows that, and its own may be unable to dump it.
func (ks *Keepers) UpgradeLocked(ctx context.Context, e *Entry) error {
	r := e.Record()
	if r.State != workload.Running || !r.Watched().AllowsNewKeeper() || !ks.isOutdated(ctx, r) {
		return nil
	}
	return errs.Wrap(ks.change(ctx, e, r), "give service %s a keeper of this release", e.Name)
}

// isOutdated reports whether r's keeper is too old to dump, or to dump all state. A unit's also counts if it runs another program than the
// worker, because it may not know the unit's sandbox. A missing keeper does not count: the dump starts one.
func (ks *Keepers) isOutdated(ctx context.Context, r records.Record) bool {
	k := ks.Here.Keeper(r.Spec.Name)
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
	ours, err := os.Stat(cmp.Or(ks.Here.Binary, "/proc/self/exe"))
	return err == nil && !os.SameFile(theirs, ours)
}
