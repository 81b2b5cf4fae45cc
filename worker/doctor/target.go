package doctor

import (
	"cmp"
	"context"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/unit"
)

// target holds the facts about a target host that matter for one tree, by topic. It is plain data, so that tests can
// describe any host.
type target struct {
	machine   machineTarget
	files     filesTarget
	volumes   volumesTarget
	sockets   socketsTarget
	terminals []string // the tree's pseudo-terminals whose numbers are in use here
	processes processesTarget
	network   networkTarget
	services  unit.TargetCheck
}

// inspectTarget gathers the facts about this host that an inventory asks for, and changes nothing. here lists this
// host's workloads.
func inspectTarget(ctx context.Context, inv workerapi.Inventory, facts workerapi.HostFacts, here []workload.Status, digests *DigestCache) (dst target, err error) {
	dst.machine = inspectMachineTarget(facts, here)
	if dst.files, err = inspectFilesTarget(ctx, inv, facts.DiskFree, digests); err != nil {
		return dst, err
	}
	if dst.volumes, err = inspectVolumesTarget(ctx, inv, here); err != nil {
		return dst, err
	}
	if err = dst.files.InspectMounts(inv); err != nil {
		return dst, err
	}
	dst.sockets, dst.terminals = inspectSocketsTarget(inv, here), takenTerminals(inv)
	if dst.processes, err = inspectProcessesTarget(inv); err != nil {
		return dst, err
	}
	if dst.network, err = inspectNetworkTarget(ctx, inv); err != nil {
		return dst, err
	}
	dst.services, err = unit.InspectTarget(ctx, inv)
	return dst, cmp.Or(err, ctx.Err())
}
