package criu

import (
	"bytes"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/proc"
)

// In a lazy dump, CRIU keeps all memory that is not hidden from it in pipes until the verdict (criu/page-pipe.c). That
// takes two descriptors for every few MiB.
const (
	pipePages = 1024 // per pipe: PIPE_MAX_SIZE, rounded up as the kernel does; fewer without CAP_SYS_RESOURCE
	// fdSetSize is the lowest descriptor number that libnftables cannot handle: it uses select(2), and CRIU crashes. In
	// the middle of a dump, CRIU uses libnftables to lock each connection of a tree in CRIU's own network namespace.
	fdSetSize = 1024
	otherFDs  = 64 // roughly how many CRIU needs for other purposes
)

// mayLeave refuses a lazy dump for which CRIU would need too many descriptors. If hidden is true, CRIU sees only the
// memory of processes that have locked memory.
func mayLeave(t engine.Tree, o engine.Options, hidden bool) error {
	var pages []uint64
	for _, pid := range proc.Tree(t.Pid, t.Cgroup) {
		if hidden && !hasLocked(pid) {
			continue
		}
		pages = append(pages, anonymousPages(pid))
	}
	unlimited := mayExceedLimits()
	limit, why := descriptors(unlimited), "its limit is %d"
	if locksConnections(o) && netnsOf(t.Pid) == "" && limit > fdSetSize {
		limit, why = fdSetSize, "it cannot lock the connections of a service in the host's network namespace with more than %d"
	}
	if need := pipeDescriptors(pages, pipeCapacity(unlimited)); need > limit {
		return errs.New(errs.Refused, "dump pid %d: for a lazy dump, CRIU needs about %d descriptors, and "+why+": %w", t.Pid, need, limit, engine.ErrNotLazy).
			WithNext("retry without Lazy")
	}
	return nil
}

// locksConnections reports whether CRIU locks a tree's connections in a dump with these options.
func locksConnections(o engine.Options) bool { return o.TCPEstablished && !o.ClosedTCP && !o.QuietTCP }

// pipeDescriptors returns how many descriptors CRIU needs, given each process's page count. It adds a tenth, because
// the processes may grow before the freeze.
func pipeDescriptors(pages []uint64, capacity uint64) uint64 {
	need := uint64(otherFDs)
	for _, n := range pages {
		need += 2 * ((n+n/10)/capacity + 2) // omitted memory and other memory use separate pipes
	}
	return need
}

// pipeCapacity returns how many pages fit into one of CRIU's pipes.
func pipeCapacity(unlimited bool) uint64 {
	if unlimited {
		return pipePages
	}
	return min(pipePages, max(1, readNumber("/proc/sys/fs/pipe-max-size")/4096))
}

// raiseLimit raises a process's soft descriptor limit to the hard limit. Go resets the soft limit of its children, and
// CRIU's own attempt to raise it fails without CAP_SYS_RESOURCE.
func raiseLimit(pid int) error {
	var r unix.Rlimit
	if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &r); err != nil {
		return err
	}
	r.Cur = r.Max
	return unix.Prlimit(pid, unix.RLIMIT_NOFILE, &r, nil)
}

// descriptors returns how many descriptors CRIU may open once its limit is raised.
func descriptors(unlimited bool) uint64 {
	if unlimited {
		return readNumber("/proc/sys/fs/nr_open")
	}
	var r unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &r) // it cannot fail with these arguments
	return r.Max
}

func readNumber(path string) uint64 {
	b, _ := os.ReadFile(path)
	n, _ := strconv.ParseUint(string(bytes.TrimSpace(b)), 10, 64)
	return n
}

// anonymousPages returns the number of a process's anonymous pages, resident or swapped, or 0 if it is gone.
func anonymousPages(pid int) uint64 {
	return uint64(proc.Status(pid).Anonymous()) / 4096
}

// mayExceedLimits reports whether this process, and therefore CRIU, has CAP_SYS_RESOURCE.
func mayExceedLimits() bool {
	head := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	return unix.Capget(&head, &data[0]) == nil && data[0].Effective>>unix.CAP_SYS_RESOURCE&1 == 1
}
