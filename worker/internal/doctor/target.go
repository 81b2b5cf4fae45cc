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
	machine   machine.machineTarget
	files     files.filesTarget
	volumes   volumes.volumesTarget
	sockets   sockets.socketsTarget
	terminals []string // the tree's pseudo-terminals whose numbers are in use here
	processes processes.processesTarget
	network   network.networkTarget
	services  services.TargetCheck
}

// inspectTarget gathers the facts about this host that an inventory asks for, and changes nothing. here lists this
// host's workloads.
func inspectTarget(ctx context.Context, inv workerapi.Inventory, facts workerapi.HostFacts, here []workload.Status, digests *digest.DigestCache) (dst target, err error) {
	dst.machine = machine.inspectMachineTarget(facts, here)
	if dst.files, err = files.inspectFilesTarget(ctx, inv, facts.DiskFree, digests); err != nil {
		return dst, err
	}
	if dst.volumes, err = volumes.inspectVolumesTarget(ctx, inv, here); err != nil {
		return dst, err
	}
	if err = dst.files.InspectMounts(inv); err != nil {
		return dst, err
	}
	dst.sockets, dst.terminals = sockets.inspectSocketsTarget(inv, here), descriptors.takenTerminals(inv)
	if dst.processes, err = processes.inspectProcessesTarget(inv); err != nil {
		return dst, err
	}
	if dst.network, err = network.inspectNetworkTarget(ctx, inv); err != nil {
		return dst, err
	}
	dst.services, err = services.InspectTarget(ctx, inv)
	return dst, cmp.Or(err, ctx.Err())
}
