package workloads

import (
	"context"
	"errors"
	"os"

	"drover/engine"
	"drover/worker/cgroup"
	"drover/worker/settings"
)

// dumper is an engine whose dumps also save the tree's settings.
type dumper struct{ engine.Engine }

// Dump implements engine.Engine. It reads the settings while CRIU writes its images.
func (d dumper) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	req.Options.WriteLeases = hasWriteLeases(req.Tree)
	alsoAtFreeze(&req, func() error { return saveSettings(cgroup.Group(req.Tree.Cgroup), req.Images) })
	return d.Engine.Dump(ctx, req)
}

func saveSettings(g cgroup.Group, images *os.File) error {
	s, err := settings.Read(g)
	if err != nil {
		return err
	}
	return s.Save(images)
}

// restorer is an engine that gives a rebuilt tree the settings in its images.
type restorer struct {
	engine.Engine
	h   *Host
	rec record
	// missed lists the settings that Restore could not apply.
	missed []string
}

func (h *Host) restorer(e engine.Engine, r record) *restorer {
	return &restorer{Engine: connector{networker{e, h, r.Spec}, h, r}, h: h, rec: r}
}

// Restore implements engine.Engine.
func (r *restorer) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	var found *settings.Settings
	atReady := req.AtReady
	req.AtReady = func(ctx context.Context) (lazy bool, err error) {
		if lazy = req.Lazy; atReady != nil {
			if lazy, err = atReady(ctx); err != nil {
				return lazy, err
			}
		}
		found, err = r.load(req.Images)
		return lazy, err
	}
	hold, err := r.Engine.Restore(ctx, req)
	if err != nil {
		return nil, err
	}
	if r.missed, err = found.Apply(cgroup.Group(req.Cgroup), hold.Pid()); err != nil {
		return nil, errors.Join(err, hold.Abort(context.WithoutCancel(ctx)))
	}
	for _, what := range r.missed {
		r.h.log.Warn("a rebuilt tree lacks a setting that it had", "workload", r.rec.Spec.Name, "setting", what)
	}
	return hold, nil
}

// load reads the settings in the images, and prepares the tree's cgroup for them.
func (r *restorer) load(images *os.File) (*settings.Settings, error) {
	s, err := settings.Load(images)
	if s != nil {
		s.Limits = r.h.prepareLimits(r.rec, s.Limits)
	}
	return s, err
}

// prepareLimits enables the cgroup controllers for an incoming tree's limits, and returns the limits that drover must
// set. In a service's cgroup, the manager sets them.
func (h *Host) prepareLimits(r record, l settings.Limits) settings.Limits {
	own := cgroup.For(h.mount, r.Spec.Name)
	if r.Place.Cgroup != string(own) {
		return nil
	}
	l.Prepare(own)
	return l
}

// setLimits gives the cgroup of a tree that is about to start the limits of its spec.
func (r record) setLimits() error {
	return settings.Asked(r.Spec.Limits).Set(cgroup.Group(r.Place.Cgroup))
}

// limitsLeft names the limits that an adopted tree loses when it leaves a cgroup which it has shared with others.
func limitsLeft(shared cgroup.Group) (notes []string) {
	for _, limits := range settings.Inherited(shared) {
		notes = append(notes, "it has a cgroup of its own now, and is no longer under "+limits)
	}
	return notes
}
