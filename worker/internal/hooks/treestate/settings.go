package treestate

import (
	"context"
	"errors"
	"os"

	"drover/engine"
	"drover/internal/linux/filelock"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
	"drover/worker/internal/tree/settings"
)

// dumper is an engine whose dumps also save the tree's settings.
type dumper struct{ engine.Engine }

// Dump implements engine.Engine. It reads the settings while CRIU writes its images.
func (d dumper) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	req.Options.WriteLeases = hasWriteLeases(req.Tree)
	AlsoAtFreeze(&req, func() error { return saveSettings(cgroup.Group(req.Tree.Cgroup), req.Images) })
	return d.Engine.Dump(ctx, req)
}

func saveSettings(g cgroup.Group, images *os.File) error {
	s, err := settings.Read(g)
	if err != nil {
		return err
	}
	return s.Save(images)
}

// Restorer is an engine that gives a rebuilt tree the settings in its images.
type Restorer struct {
	engine.Engine
	h   *resources.Host
	rec records.Record
	// Missed lists the settings that Restore could not apply.
	Missed *[]string
}

// NewRestorer returns the engine for all restores of a tree.
func NewRestorer(h *resources.Host, r records.Record, e engine.Engine) *Restorer {
	return &Restorer{Engine: doorman{connector{networker{cutter{e, h, r}, h, r.Spec}, h, r}, h, r}, h: h, rec: r}
}

// Restore implements engine.Engine.
func (r *Restorer) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	var found *settings.Settings
	OnceReady(&req, func() (err error) { found, err = r.load(req.Images); return err })
	hold, err := r.Engine.Restore(ctx, req)
	if err != nil {
		return nil, err
	}
	if *r.Missed, err = found.Apply(cgroup.Group(req.Cgroup), hold.Pid()); err != nil {
		return nil, errors.Join(err, hold.Abort(context.WithoutCancel(ctx)))
	}
	for _, what := range *r.Missed {
		r.h.Log.Warn("a rebuilt tree lacks a setting that it had", "workload", r.rec.Spec.Name, "setting", what)
	}
	return hold, nil
}

// load reads the settings in the images, and prepares the tree's cgroup for them.
func (r *Restorer) load(images *os.File) (*settings.Settings, error) {
	s, err := settings.Load(images)
	if s != nil {
		s.Limits = r.h.PrepareLimits(r.rec, s.Limits)
	}
	return s, err
}

// hasWriteLeases reports whether a process of a tree has a write lease on a file.
func hasWriteLeases(t engine.Tree) bool {
	pids, _ := cgroup.Group(t.Cgroup).Pids() // a tree without a cgroup has ended
	return len(filelock.Leases(pids)) > 0
}
