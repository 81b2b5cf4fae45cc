// Package unit is the driver of the services of systemd. Package supervisor talks to systemd for it.
//
// The files check*.go are the doctor's checks of what ties a tree to its host's system: its unit (check_manager.go), its
// hardening, and the host's daemons and names that it relies on.
package unit

import (
	"context"

	"drover/engine"
	"drover/internal/model/workload"
	"drover/worker/driver"
	"drover/worker/driver/process"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
	"drover/worker/resources"
)

// Driver returns the driver of the trees that are adopted by the name of their systemd unit. It differs from package
// process only in how it finds the tree.
func Driver() driver.Driver {
	d := process.Driver()
	d.Name = "unit"
	d.Drives = func(s workload.Spec) bool { return s.Find.Unit != "" }
	d.Lifecycle = lifecycle{d.Lifecycle}
	return d
}

type (
	lifecycle struct{ driver.Lifecycle }
)

// Attach implements driver.Lifecycle.
func (lifecycle) Attach(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo) error {
	path, err := supervisor.Unit(ctx, r.Spec.Find.Unit)
	if err != nil {
		return err
	}
	return process.Adopt(ctx, h, r, u, workload.Find{Cgroup: path})
}

// Locate implements driver.Lifecycle.
func (lifecycle) Locate(ctx context.Context, h *resources.Host, s workload.Spec) (engine.Tree, error) {
	path, err := supervisor.Unit(ctx, s.Find.Unit)
	if err != nil {
		return engine.Tree{}, err
	}
	return process.Locate(h, workload.Find{Cgroup: path})
}
