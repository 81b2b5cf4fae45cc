package doctor

import (
	"cmp"
	"context"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/descriptors"
	"drover/worker/internal/doctor/digest"
	"drover/worker/internal/doctor/files"
	"drover/worker/internal/doctor/machine"
	"drover/worker/internal/doctor/network"
	"drover/worker/internal/doctor/processes"
	"drover/worker/internal/doctor/services"
	"drover/worker/internal/doctor/sockets"
	"drover/worker/internal/doctor/volumes"
)

// target holds the facts about a target host that matter for one tree, by topic. It is plain data, so that tests can
// describe any host.
type target struct {
	machine   machine.Target
	files     files.Target
	volumes   volumes.Target
	sockets   sockets.Target
	terminals []string // the tree's pseudo-terminals whose numbers are in use here
	processes processes.Target
	network   network.Target
	services  services.Target
}

// inspectTarget gathers the facts about this host that an inventory asks for, and changes nothing. here lists this
// host's workloads.
func inspectTarget(ctx context.Context, inv workerapi.Inventory, facts workerapi.HostFacts, here []workload.Status, digests *digest.Cache) (dst target, err error) {
	dst.machine = machine.InspectTarget(facts, here)
	if dst.files, err = files.InspectTarget(ctx, inv, facts.DiskFree, digests); err != nil {
		return dst, err
	}
	if dst.volumes, err = volumes.InspectTarget(ctx, inv, here); err != nil {
		return dst, err
	}
	if err = dst.files.InspectMounts(inv); err != nil {
		return dst, err
	}
	dst.sockets, dst.terminals = sockets.InspectTarget(inv, here), descriptors.TakenTerminals(inv)
	if dst.processes, err = processes.InspectTarget(inv); err != nil {
		return dst, err
	}
	if dst.network, err = network.InspectTarget(ctx, inv); err != nil {
		return dst, err
	}
	dst.services, err = services.InspectTarget(ctx, inv)
	return dst, cmp.Or(err, ctx.Err())
}
