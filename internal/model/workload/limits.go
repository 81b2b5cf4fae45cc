package workload

import "drover/internal/errs"

// Limits bound what a tree may use, all its processes together. A field that is 0 sets no limit.
type Limits struct {
	Memory    int64   `json:"memory,omitempty"`     // bytes
	CPU       float64 `json:"cpu,omitempty"`        // processors
	Pids      int     `json:"pids,omitempty"`       // processes and threads
	CPUWeight int     `json:"cpu_weight,omitempty"` // against other workloads, which have 100
}

// Bounds of Limits. The minimums for memory and threads let drover's own code set the tree up in its cgroup. The other
// bounds are the kernel's.
const (
	leastMemory        = 16 << 20
	leastCPU, maxCPU   = 0.01, 8192
	leastPids, maxPids = 16, 1 << 22
	maxWeight          = 10_000
)

func (s Spec) checkLimits() error {
	wrong := func(format string, args ...any) error {
		return errs.New(errs.Invalid, "service %s: "+format, append([]any{s.Name}, args...)...).
			WithNext("write it as in --limit memory=2GiB,cpu=1.5")
	}
	switch l := s.Limits; {
	case l != Limits{} && s.Kind != Run:
		return errs.New(errs.Invalid, "service %s is adopted: it has the limits of its cgroup", s.Name)
	case l.Memory != 0 && l.Memory < leastMemory:
		return wrong("a memory limit of %d bytes is less than %d MiB", l.Memory, leastMemory>>20)
	case l.CPU != 0 && !(l.CPU >= leastCPU && l.CPU <= maxCPU):
		return wrong("a cpu limit of %g is not %g to %d processors", l.CPU, leastCPU, maxCPU)
	case l.Pids != 0 && (l.Pids < leastPids || l.Pids > maxPids):
		return wrong("a pids limit of %d is not %d to %d", l.Pids, leastPids, maxPids)
	case l.CPUWeight < 0 || l.CPUWeight > maxWeight:
		return wrong("a cpu-weight of %d is not 1 to %d", l.CPUWeight, maxWeight)
	}
	return nil
}
