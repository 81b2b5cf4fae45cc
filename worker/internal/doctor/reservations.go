package doctor

import (
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/criu"
	"drover/internal/linux/proc"
)

// On some hosts, a tree with a seccomp filter of its own is shown to CRIU with all of its address space, used or not.
// CRIU then asks for 16 bytes for each page of that at once (create_page_pipe in criu/page-pipe.c).

// reservation is a process's address space, and how many seccomp filters it has besides drover's.
type reservation struct {
	owner
	bytes   int64
	filters int
}

// reservations refuses a tree whose address space CRIU could not list.
func (l *inspection) reservations() {
	if criu.SparesFiltered() {
		return
	}
	var info unix.Sysinfo_t
	policy, _ := os.ReadFile("/proc/sys/vm/overcommit_memory")
	if unix.Sysinfo(&info) != nil || strings.TrimSpace(string(policy)) == "1" { // the kernel grants any amount
		return
	}
	var all []reservation
	for _, p := range l.procs {
		status := proc.Status(p.pid)
		r := reservation{p.has(""), status.Bytes("VmSize"), status.Int("Seccomp_filters")}
		if l.spec.NoIOUring {
			r.filters--
		}
		all = append(all, r)
	}
	f := &findings{host: l.inv.Host, list: l.inv.Findings}
	judgeReservations(f, all, int64(info.Totalram+info.Totalswap)*int64(info.Unit))
	l.inv.Findings = f.list
}

// judgeReservations checks the processes against granted, the largest allocation that the kernel allows.
func judgeReservations(f *findings, all []reservation, granted int64) {
	var largest reservation
	filtered := false
	for _, r := range all {
		if filtered = filtered || r.filters > 0; r.bytes > largest.bytes {
			largest = r
		}
	}
	if need := largest.bytes / int64(os.Getpagesize()) * 16; filtered && need > granted {
		f.no("memory", "start it without the filter (SystemCallFilter= and the like), or have it reserve less (MariaDB: innodb_buffer_pool_size_max)",
			"process %s reserves %d GiB and the tree has a seccomp filter: CRIU would need %d GiB to dump it", largest.owner, largest.bytes>>30, need>>30)
	}
}
