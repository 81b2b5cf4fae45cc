package doctor

import (
	"slices"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// machineTarget describes the host to which a tree may move.
type machineTarget struct {
	Facts     workerapi.HostFacts
	Workloads []workload.Status // the workloads that the host already has
	CPU       workerapi.CPU
	Caps      uint64 // the worker's bounding set: the capabilities that it can pass on
}

// inspectMachineTarget describes this host.
func inspectMachineTarget(facts workerapi.HostFacts, workloads []workload.Status) machineTarget {
	return machineTarget{Facts: facts, Workloads: workloads, CPU: readCPU(), Caps: ownCapabilities()}
}

// stateOf returns the state of this host's workload of that name.
func (dst *machineTarget) stateOf(name string) (workload.State, bool) {
	i := slices.IndexFunc(dst.Workloads, func(w workload.Status) bool { return w.Name == name })
	if i < 0 {
		return "", false
	}
	return dst.Workloads[i].State, true
}

// HasFencedCopy reports whether a copy of the workload was left here. CheckName refuses such a target.
func (dst *machineTarget) HasFencedCopy(name string) bool {
	state, _ := dst.stateOf(name)
	return state == workload.Fenced
}

// CheckName refuses a target that is the source itself, or has a living workload of the same name.
func (dst *machineTarget) CheckName(f *check.Findings, inv workerapi.Inventory) {
	state, known := dst.stateOf(inv.Workload)
	switch {
	case inv.Host == dst.Facts.Name:
		f.Refuse("name", "choose another target", "%s is on this host already", inv.Workload)
	case known && check.Alive(state):
		f.Refuse("name", "drover rm "+inv.Workload+" --host "+dst.Facts.Name+", if it is a leftover", "a service of that name is %s here", state)
	default:
		f.OK("name", "no service of that name lives here")
	}
}
