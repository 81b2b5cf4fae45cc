package service

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/resources"
)

// The code in follow*.go follows a workload from one process tree to the next: it waits for a tree's end, records the cause,
// frees what the tree had on the host, and starts or finds the next tree.
//
// It only gathers facts and acts. The decisions are those of internal/model/restart. Start with Follower.Follow, then
// next.go.

// Follower follows the trees of a host's workloads, each in a background task.
type Follower struct {
	Here     *resources.Host
	Log      *slog.Logger
	Registry *Registry
	Keepers  *Keepers
	Services *managerController
	Projects *projectController

	// Leased reports whether this host enforces a failover lease of the workload.
	Leased func(name string) bool
	// OnExit is called when a tree has ended that was not being moved away. It may be nil.
	OnExit func(workload.Status)

	wakeups Table[atomic.Int64] // calls of AwaitNext since its task began; 0 if none runs
}

// Follow starts a background task that waits for the end of e's present tree and records it. Call it once for each
// tree.
func (fo *Follower) Follow(e *Entry) {
	ended := e.NewTree()
	r := e.Record()
	pid, birth, moves := r.Pid, r.Birth, r.Migration != ""
	if !moves { // in a migration, the session watches the filler
		fo.Registry.Go(func() { fo.watchFilling(e) })
	}
	fo.Registry.Go(func() {
		state, err := fo.Keepers.AwaitEnd(fo.Registry.Context(), e, pid, birth)
		if err != nil {
			return // Close was called
		}
		fo.recordExit(e, pid, birth, state, ended)
	})
}

// recordExit records a tree's exit and removes its host resources, except the output. It ignores a migration's source
// tree, which is expected to die.
func (fo *Follower) recordExit(e *Entry, pid int, birth uint64, s keeper.State, ended chan struct{}) {
	defer close(ended)
	unlock, err := e.Lock(fo.Registry.Context())
	if err != nil {
		return
	}
	r := e.Record()
	if r.Pid != pid || r.Birth != birth || !r.Alive() || (r.Migration != "" && r.Role == migration.Source) {
		unlock()
		return
	}
	fo.NoteEnd(fo.Registry.Context(), &r, s, false)
	r.Uncleared = true
	e.KeepLocked(r)
	e.Filling.Store(false)
	fo.Services.KeepDown(fo.Registry.Context(), r)
	fo.CleanUpLocked(fo.Registry.Context(), e, r)
	st := e.Status()
	unlock()
	fo.Supervise(e)
	fo.Log.Info("workload ended", "workload", e.Name, "cause", r.End.Cause, "code", r.ExitCode, "signal", r.Signal, "known", r.ExitKnown)
	if fo.OnExit != nil {
		fo.OnExit(st)
	}
}

// ReplaceTreeLocked replaces the record old, which has no living tree, with r, and follows the new tree. begin creates
// that tree with its cgroup and mounts. On failure everything is undone, and old is the record again, even if it cannot be
// saved yet.
func (fo *Follower) ReplaceTreeLocked(
	ctx context.Context, e *Entry, old, r records.Record, begin func(context.Context, *records.Record, *resources.Undo) error,
) error {
	var u resources.Undo
	defer u.Run(ctx, fo.Log)
	u.Add(func(context.Context) error { e.KeepLocked(old); return nil })
	fo.Here.RemoveStubs(old.Spec, old.Place) // of a tree that went down with its host
	r.Place.Volumes = old.Place.Volumes      // their files are those that the last tree left
	if err := fo.Here.Store.Put(r); err != nil {
		return err
	}
	if err := begin(ctx, &r, &u); err != nil {
		return err
	}
	r.Started, r.Began = time.Now().UTC(), time.Time{}
	if err := fo.Here.Store.Put(r); err != nil {
		return err
	}
	if u.Keep(); r.Alive() { // else its service manager is yet to start it
		fo.Follow(e)
	}
	return nil
}

// PutBackLocked restores the record old after an incoming tree has failed, even if it cannot be saved yet. s is its
// service, which is rearmed if it was armed.
func (fo *Follower) PutBackLocked(e *Entry, old records.Record, s records.Service) {
	if s.New {
		old.Service = s
		old.Service.Departs()
	}
	e.KeepLocked(old)
	fo.Supervise(e)
}

// TakeAddress gives this host the address of a service that is about to start here, unless another machine has it.
func (fo *Follower) TakeAddress(ctx context.Context, s workload.Spec) error {
	a := fo.Here.Address(s)
	for _, other := range fo.Here.Store.Others(s.Name) {
		if other.Alive() && fo.Here.Address(other.Spec).Addr() == a.Addr() {
			return workload.AddressTaken(s, "service "+other.Spec.Name)
		}
	}
	if who, err := a.Holder(ctx); err == nil && who != "" && who != workload.ThisHost {
		return workload.AddressTaken(s, who)
	}
	if err := a.Attach(ctx, false); err != nil {
		return err
	}
	return a.Publish(ctx)
}

// Supervise puts a workload back under normal supervision; call it after any change of its record. In the background it
// rearms a service that is marked records.Service.Returns, retrying until that succeeds, and waits for the next tree of
// a workload that has ended.
func (fo *Follower) Supervise(e *Entry) {
	if fo.AwaitNext(e); !e.Record().Service.Returns {
		return
	}
	ctx := fo.Registry.Context()
	fo.Registry.Go(func() {
		fo.AwaitFilled(e.Name) // rearming may replace the keeper, which watches the filler
		for said := ""; ; {
			err := e.WithLock(ctx, func() error {
				if e.Record().Stopping == records.Relinquished { // its disarming has failed, and the coordinators repeat the order
					return nil
				}
				return fo.Services.RearmLocked(ctx, e)
			})
			if err == nil || ctx.Err() != nil {
				return
			}
			if errors.Is(err, errStopping) {
				wait.Sleep(ctx, pollEvery)
				continue
			}
			if text := err.Error(); text != said {
				said = text
				fo.Log.Error("cannot give a service back to its manager yet; retrying", "workload", e.Name, "error", err, "next", errs.NextOf(err))
			}
			if !wait.Sleep(ctx, retryEvery) { // there is no event to wait for
				return
			}
		}
	})
}
