package pids

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/inject"
	"drover/internal/linux/proc"
)

// Counter holds the last pid that the kernel assigned. The next process gets the next free one.
const Counter = "/proc/sys/kernel/ns_last_pid"

// margin is how many processes and threads a host is assumed to start, at most, while a tree moves there.
const margin = 2000

// Host is a snapshot of a host's pids.
type Host struct {
	used      map[int]string // by whom
	last, end int            // ns_last_pid and pid_max
}

// Read returns this host's pids. Processes that exit meanwhile are omitted.
func Read() (Host, error) {
	last, err1 := number(Counter)
	end, err2 := number("/proc/sys/kernel/pid_max")
	all, err3 := proc.All()
	h := Host{used: map[int]string{}, last: last, end: end}
	for _, pid := range all {
		h.note(pid)
	}
	return h, errors.Join(err1, err2, err3)
}

// note adds the pids that a process keeps in use. Those of its session and group outlast their leaders.
func (h Host) note(pid int) {
	p, err := proc.Stat(pid)
	if err != nil {
		return
	}
	for _, id := range []int{p.Session, p.Group} {
		if id > 0 && h.used[id] == "" {
			h.used[id] = "session or group of " + p.Comm
		}
	}
	tids, _ := proc.Threads(pid)
	for _, tid := range tids {
		h.used[tid] = p.Comm
	}
}

func number(file string) (int, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(b)))
}

// Taken returns those of the pids that a tree cannot get, and why.
func (h Host) Taken(wanted []int) map[int]string {
	taken := map[int]string{}
	for _, pid := range wanted {
		if by, used := h.used[pid]; used {
			taken[pid] = by
		} else if pid >= h.end {
			taken[pid] = "above kernel.pid_max"
		}
	}
	return taken
}

// FitInNamespace reports whether a tree can get the pids in a namespace that namespace_start.go makes.
func (h Host) FitInNamespace(wanted []int) bool {
	const ofInit = 10 // pids reserved for the threads of the namespace's init
	return inject.Supported && !slices.ContainsFunc(wanted, func(pid int) bool { return pid > 0 && pid <= ofInit || pid >= h.end })
}

// Roomy returns the middle of the widest range of free pids. It stays below the kernel's default limit, so that
// another host has that pid too.
func (h Host) Roomy() (pid int) {
	const defaultEnd = 32768
	end, widest, from := min(h.end, defaultEnd), 0, 0
	for _, to := range append(slices.Sorted(maps.Keys(h.used)), end) {
		if to = min(to, end); to-from > widest {
			widest, pid = to-from, (from+to)/2
		}
		from = to
	}
	return pid
}

// Avoid moves the kernel's pid counter past the wanted pids if it is about to reach them. This is common when two hosts
// have booted in the same way.
func (h Host) Avoid(wanted []int) error {
	if to := h.past(wanted); to != h.last {
		return os.WriteFile(Counter, []byte(strconv.Itoa(to)), 0)
	}
	return nil
}

// past returns the next value of the pid counter that is at least margin away from every wanted pid. The margin also
// applies above a pid, because the tree's new processes get the pids that follow its last.
func (h Host) past(wanted []int) int {
	to := h.last
	for _, pid := range slices.Sorted(slices.Values(wanted)) {
		if pid-margin < to && to < pid+margin {
			to = pid + margin
		}
	}
	return min(to, h.end-1)
}

// OfImages returns the pids of the processes and threads in images. It returns none if they cannot be read, which their
// restore reports.
func OfImages(dir string) (all []int) {
	tasks, _ := image.ReadTasks(dir)
	for _, t := range tasks {
		all = append(all, t.Threads...)
	}
	return all
}

// AnyInUse reports whether a thread or a process group has one of the pids. It is quicker than Read.
func AnyInUse(pids []int) bool {
	return slices.ContainsFunc(pids, func(pid int) bool { return pid > 1 && (unix.Kill(pid, 0) == nil || unix.Kill(-pid, 0) == nil) })
}
