package driver

import (
	"context"
	"errors"
	"maps"
	"os"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/track/inject"
	"drover/worker/internal/files"
	"drover/worker/internal/keeper"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
	"drover/worker/internal/tree/pidns"
	"drover/worker/internal/tree/pids"
)

// PidGiver is an engine for a tree that has no pid namespace in its images. It gives it one if its record says so, or if
// a pid turns out to be taken, and corrects its pid files.
type PidGiver struct {
	engine.Engine // the keeper
	Host          *resources.Host
	Record        records.Record
	// With returns the engine that restores the tree of a record.
	With func(records.Record) engine.Engine
}

var errTaken = errors.New("a pid of the tree has just been taken")

// Restore implements engine.Engine.
func (g PidGiver) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	ready := req.AtReady
	if ready == nil || g.Record.Place.PidCounter != 0 || !inject.Supported {
		return g.restore(ctx, req)
	}
	var lazy bool
	var taken []int
	req.AtReady = func(ctx context.Context) (_ bool, err error) { // the tree has grown since the plan, and so have this host's
		if lazy, err = ready(ctx); err != nil {
			return lazy, err
		}
		if wanted := pids.OfImages(files.Through(req.Images)); pids.AnyInUse(wanted) {
			taken, err = wanted, errTaken
		}
		return lazy, err
	}
	hold, err := g.restore(ctx, req)
	if err == nil || taken == nil {
		return hold, err
	}
	g.Record.Place.PidCounter = pidns.Counter(taken)
	req.AtReady = func(context.Context) (bool, error) { return lazy, nil }
	return g.restore(ctx, req)
}

func (g PidGiver) restore(ctx context.Context, req engine.RestoreRequest) (_ engine.Hold, err error) {
	h, r := g.Host, g.Record
	t := pidns.Tree{Unseen: h.Drill}
	var ns *pidns.Namespace
	if r.Place.PidCounter != 0 {
		if ns, t.PidFile, err = g.makeNamespace(ctx); err != nil {
			return nil, err
		}
		defer ns.Close()
		given := map[string]*os.File{engine.Init: ns.Init}
		maps.Copy(given, req.Inherit)
		req.Inherit = given
	}
	hold, err := g.With(r).Restore(ctx, req)
	if err != nil {
		return nil, err
	}
	c, err := image.ReadConfinement(files.Through(req.Images))
	t.Root, t.Before = hold.Pid(), c.HostPids
	for _, v := range r.Place.Volumes {
		t.Volumes = append(t.Volumes, v.At())
	}
	if err == nil {
		err = t.Settle(ns)
	}
	if err != nil {
		return nil, errors.Join(err, hold.Abort(context.WithoutCancel(ctx)))
	}
	return hold, nil
}

// makeNamespace also returns the pid file of the tree's service.
func (g PidGiver) makeNamespace(ctx context.Context) (*pidns.Namespace, string, error) {
	h, r := g.Host, g.Record
	offer, err := r.Service.Offer(ctx)
	p := pidns.Plan{
		Workload: r.Spec.Name, Binary: h.Binary, Cgroup: string(cgroup.For(h.Mount, keeper.Group)), Home: h.Store.Home(r.Spec.Name),
		Counter: r.Place.PidCounter, Notifies: offer.Cgroup != "" && !h.Drill, Placeholder: r.Place.Placeholder,
	}
	if err == nil && h.Drill {
		p.Like, err = h.Keeper(r.Spec.Name).Pid(ctx)
		offer.PidFile = ""
	}
	if err != nil {
		return nil, "", err
	}
	ns, err := pidns.Start(p)
	return ns, offer.PidFile, err
}
