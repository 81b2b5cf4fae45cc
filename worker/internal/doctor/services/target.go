package services

import (
	"context"

	workerapi "drover/worker/api"
	"drover/worker/internal/supervisor"
)

// Target holds what a target host has of a tree's systemd unit and configuration.
type Target struct {
	Unit supervisor.Offer // the state of the unit with the same name here
	// Carried are the start files that come along, so that this host's do not matter.
	Carried []string

	configuration workerapi.Configuration // this host's files at the paths of the source's configuration
}

// InspectTarget asks this host's systemd for the inventory's unit, and reads the configuration files.
func InspectTarget(ctx context.Context, inv workerapi.Inventory) (dst Target, err error) {
	if dst.Unit, err = supervisor.Systemd(inv.Unit).Offer(ctx); err == nil {
		err = dst.inspectConfiguration(ctx, inv)
	}
	if unit := staysArmed(inv); err == nil && unit != "" {
		var here supervisor.Offer
		here, err = supervisor.Systemd(unit).Offer(ctx)
		dst.Unit.Restarts = here.Restarts
	}
	return dst, err
}

// staysArmed returns the tree's unit if its source is of 0.1.0, which neither disarms a unit nor describes it.
func staysArmed(inv workerapi.Inventory) string {
	if inv.Unit != "" || inv.Format >= 3 {
		return ""
	}
	return supervisor.Systemd(inv.Spec.Find.Unit).Name
}

// HasUnit reports whether this host's systemd has the tree's unit, and so can take the tree over.
func (dst *Target) HasUnit() bool { return dst.Unit.Cgroup != "" }
