package doctor

import (
	"context"
	"fmt"

	"drover/engine"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/supervisor"
)

// Configuration outlines what a tree would read of this host's /etc, for a checkpoint or a restore point. unit is its
// service, or "". The result is nil if it takes no configuration from its host.
func Configuration(ctx context.Context, spec workload.Spec, t engine.Tree, unit string) (*workerapi.Configuration, error) {
	if spec.Traits().OwnRoot {
		return nil, nil //nolint:nilnil // see above
	}
	l, err := lookAt(ctx, t, spec, 0, workerapi.HostFacts{})
	if err != nil {
		return nil, err
	}
	l.inv.Unit = unit
	err = l.configuration(ctx)
	return l.inv.Configuration, err
}

// Reconfigured says what a reload or a restart would change for a tree that was restored here. was is what Configuration
// returned where it was saved.
func Reconfigured(ctx context.Context, spec workload.Spec, unit string, was *workerapi.Configuration) (notes []string, err error) {
	inv := workerapi.Inventory{Host: "its former host", Spec: spec, Unit: unit, Configuration: was}
	var p place
	if p.unit, err = supervisor.Systemd(unit).Offer(ctx); err == nil {
		err = p.lookAtConfiguration(ctx, inv)
	}
	if err != nil {
		return nil, err
	}
	f := &findings{host: "this host"}
	judgeConfiguration(f, inv, p)
	for _, found := range f.list {
		if found.Mend != "" {
			notes = append(notes, fmt.Sprintf("%s  → %s", found.Detail, found.Mend))
		}
	}
	return notes, nil
}
