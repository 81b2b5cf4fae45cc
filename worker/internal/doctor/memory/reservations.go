package memory

import (
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/criu"
	"drover/internal/linux/proc"
	"drover/worker/internal/doctor/base"
)

// On some hosts, a tree with a seccomp filter of its own is shown to CRIU with all of its address space, used or not.
// CRIU then asks for 16 bytes for each page of that at once (create_page_pipe in criu/page-pipe.c).

// reservation is a process's address space, and how many seccomp filters it has besides drover's.
type reservation struct {
	base.Owner
	bytes   int64
	filters int
}

// CheckReservations refuses a tree whose virtual address space is so large that CRIU would run out of memory in the
// dump.
func CheckReservations(tree *base.Tree) {
	if criu.SparesFiltered() {
		return
	}
	var info unix.Sysinfo_t
	policy, _ := os.ReadFile("/proc/sys/vm/overcommit_memory")
	if unix.Sysinfo(&info) != nil || strings.TrimSpace(string(policy)) == "1" { // the kernel grants any amount
		return
	}
	var all []reservation
	for _, p := range tree.Procs {
		status := proc.Status(p.Pid)
		r := reservation{p.Owns(""), status.Bytes("VmSize"), status.Int("Seccomp_filters")}
		if tree.Spec.NoIOUring {
			r.filters--
		}
		all = append(all, r)
	}
	f := &tree.Findings
	checkLargestReservation(f, all, int64(info.Totalram+info.Totalswap)*int64(info.Unit))
}

// checkLargestReservation checks the processes against granted, the largest allocation that the kernel allows.
func checkLargestReservation(f *base.Findings, all []reservation, granted int64) {
	var largest reservation
	filtered := false
	for _, r := range all {
		if filtered = filtered || r.filters > 0; r.bytes > largest.bytes {
			largest = r
		}
	}
	if need := largest.bytes / int64(os.Getpagesize()) * 16; filtered && need > granted {
		f.Refuse("memory", "start it without the filter (SystemCallFilter= and the like), or have it reserve less (MariaDB: innodb_buffer_pool_size_max)",
			"process %s reserves %d GiB and the tree has a seccomp filter: CRIU would need %d GiB to dump it", largest.Owner, largest.bytes>>30, need>>30)
	}
}
