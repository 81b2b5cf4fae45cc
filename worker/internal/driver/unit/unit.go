// Package unit is the driver of the services of systemd.
package unit

import (
	"context"

	"drover/engine"
	"drover/internal/model/workload"
	"drover/worker/internal/driver/process"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/supervisor"
)

// Driver drives the trees that are adopted by the name of their unit. Once found, they are like any that a service
// manager has started.
type Driver struct{ process.Driver }

// Drives implements Driver.
func (Driver) Drives(s workload.Spec) bool { return s.Find.Unit != "" }

// Attach implements Owner.
func (Driver) Attach(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo) error {
	path, err := supervisor.Unit(ctx, r.Spec.Find.Unit)
	if err != nil {
		return err
	}
	return process.Adopt(ctx, h, r, u, workload.Find{Cgroup: path})
}

// Locate implements Owner.
func (Driver) Locate(ctx context.Context, h *resources.Host, s workload.Spec) (engine.Tree, error) {
	path, err := supervisor.Unit(ctx, s.Find.Unit)
	if err != nil {
		return engine.Tree{}, err
	}
	return process.Locate(h, workload.Find{Cgroup: path})
}
