package doctor

import (
	"math"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/criu"
	"drover/internal/linux/proc"
	"drover/worker/doctor/check"
)

// On some hosts, a tree with a seccomp filter of its own is shown to CRIU with all of its address space, used or not.
// CRIU then asks for 16 bytes for each page of that at once (create_page_pipe in criu/page-pipe.c). Before Linux 6.7 it
// asks for 8 bytes a page for any tree, and looks at each page (pmc_init in criu/pagemap-cache.c).

// reservation is a process's address space, and how many seccomp filters it has besides drover's.
type reservation struct {
	check.Owner
	bytes   int64
	filters int
}

// checkReservations refuses a tree whose virtual address space is so large that CRIU would run out of memory in the
// dump, and warns of one that lengthens the pause.
func checkReservations(tree *check.Tree) {
	spared := criu.SparesFiltered()
	if spared && proc.HasScan() {
		return
	}
	var info unix.Sysinfo_t
	granted := int64(math.MaxInt64)
	if policy, _ := os.ReadFile("/proc/sys/vm/overcommit_memory"); unix.Sysinfo(&info) == nil && strings.TrimSpace(string(policy)) != "1" {
		granted = int64(info.Totalram+info.Totalswap) * int64(info.Unit)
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
	if !spared {
		checkLargestReservation(&tree.Findings, all, granted)
	}
	if !proc.HasScan() {
		checkWalkedReservations(&tree.Findings, all, granted)
	}
}

// walkPerGiB is CRIU's time for a GiB of address space without PAGEMAP_SCAN (BenchmarkAddressSpace in testenv/engine).
const walkPerGiB = time.Millisecond

// checkWalkedReservations checks processes whose whole address space CRIU walks.
func checkWalkedReservations(f *check.Findings, all []reservation, granted int64) {
	const fix = "upgrade the host to Linux 6.7 or later, or have it reserve less (MariaDB: innodb_buffer_pool_size_max)"
	var largest reservation
	var walk time.Duration
	for _, r := range all {
		if walk += time.Duration(r.bytes>>30) * walkPerGiB; r.bytes > largest.bytes {
			largest = r
		}
	}
	switch need := largest.bytes / int64(os.Getpagesize()) * proc.PagemapEntrySize; {
	case need > granted:
		f.Refuse("memory", fix, "process %s reserves %d GiB: before Linux 6.7 CRIU would need %d GiB to dump it", largest.Owner, largest.bytes>>30, need>>30)
		f.OnlyLive()
	case walk >= 250*time.Millisecond:
		f.Warn("memory", fix, "process %s reserves %d GiB: before Linux 6.7 the service's address space adds about %s to each pause",
			largest.Owner, largest.bytes>>30, walk.Round(100*time.Millisecond))
		f.OnlyLive()
	}
}

// checkLargestReservation checks the processes against granted, the largest allocation that the kernel allows.
func checkLargestReservation(f *check.Findings, all []reservation, granted int64) {
	var largest reservation
	filtered := false
	for _, r := range all {
		if filtered = filtered || r.filters > 0; r.bytes > largest.bytes {
			largest = r
		}
	}
	if need := largest.bytes / int64(os.Getpagesize()) * 16; filtered && need > granted {
		f.Refuse("memory", "start it without the filter (SystemCallFilter= and the like), or have it reserve less (MariaDB: innodb_buffer_pool_size_max)",
			"process %s reserves %d GiB and the service has a seccomp filter: CRIU would need %d GiB to dump it", largest.Owner, largest.bytes>>30, need>>30)
	}
}
