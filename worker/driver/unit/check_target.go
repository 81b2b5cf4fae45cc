package unit

import (
	"context"
	"slices"
	"strings"

	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
	"drover/worker/host/mounts"
)

// TargetCheck holds what a target host has of a tree's systemd unit.
type TargetCheck struct {
	Unit supervisor.Offer // the state of the unit with the same name here
	// Carried are the start files that come along, so that this host's do not matter.
	Carried []string
}

// InspectTarget asks this host's systemd for the inventory's unit.
func InspectTarget(ctx context.Context, inv workerapi.Inventory) (dst TargetCheck, err error) {
	dst.Unit, err = supervisor.Systemd(inv.Unit).Offer(ctx)
	return dst, err
}

// Expect notes the start files that come along. If the unit is among them, it stands in for one that this host lacks.
func (dst *TargetCheck) Expect(inv workerapi.Inventory, carried []string) {
	dst.Carried = carried
	if !dst.HasUnit() && dst.gets(inv.UnitOutline.File) && !inv.Options.Seated { // a sandbox is made before the start files come
		dst.Unit = supervisor.Offer{Cgroup: inv.UnitOutline.Cgroup, Off: true, Hardening: strings.Join(inv.Hardening, "\n")}
	}
}

// gets reports whether a file will be equal to the source's.
func (dst *TargetCheck) gets(file string) bool {
	return slices.ContainsFunc(dst.Carried, func(root string) bool { return mounts.Below(root, file) })
}

// HasUnit reports whether this host's systemd has the tree's unit, and so can take the tree over.
func (dst *TargetCheck) HasUnit() bool { return dst.Unit.Cgroup != "" }
