package hosttest

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/testenv/host"
)

// threads describes every thread of a host: its state, its tracer and where it waits in the kernel. It starts nothing in the
// host, and takes no lock that a stuck process may hold. Threads of a process that look the same are counted.
func threads(h *host.Host) string {
	var b strings.Builder
	for _, pid := range append([]int{h.Pid()}, h.Pids()...) {
		status := proc.Status(pid)
		fmt.Fprintf(&b, "%s: pids %s, parent %d, cgroup %s\n", status.Value("Name"), strings.Join(status.Words("NSpid"), " "), status.Int("PPid"), cgroupOf(pid))
		same := map[string]int{}
		tids, _ := proc.Threads(pid) // it may have ended
		for _, tid := range tids {
			same[threadState(pid, tid)]++
		}
		for _, state := range slices.Sorted(maps.Keys(same)) {
			fmt.Fprintf(&b, "    %d × %s\n", same[state], state)
		}
	}
	return b.String()
}

// kernelFrame matches the function in a line of /proc/PID/stack.
var kernelFrame = regexp.MustCompile(`\] ([\w.]+)`)

func threadState(pid, tid int) string {
	read := func(file string) string {
		text, _ := os.ReadFile(proc.Path(pid, fmt.Sprintf("task/%d/%s", tid, file))) // it may have ended
		return string(text)
	}
	status := proc.Fields(read("status"))
	state := status.Value("State") + " in " + read("wchan")
	if tracer := status.Int("TracerPid"); tracer != 0 {
		state += fmt.Sprintf(", traced by %d (%s)", tracer, proc.Status(tracer).Value("Name"))
	}
	if is := status.First("State"); is == "S" || is == "R" { // most are idle, and their stacks say no more
		return state
	}
	for _, frame := range kernelFrame.FindAllStringSubmatch(read("stack"), -1) {
		state += " < " + frame[1]
	}
	return state
}

// cgroupOf returns the last parts of a process's cgroup, and says if that is frozen.
func cgroupOf(pid int) string {
	text, _ := os.ReadFile(proc.Path(pid, "cgroup")) // it may have ended
	_, path, _ := strings.Cut(strings.TrimSpace(string(text)), "0::")
	parts := strings.Split(path, "/")
	short := strings.Join(parts[max(0, len(parts)-2):], "/")
	for _, top := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		if events, _ := os.ReadFile(top + path + "/cgroup.events"); strings.Contains(string(events), "frozen 1") {
			return short + " (frozen)"
		}
	}
	return short
}

// daemons matches the command lines of drover's daemons, keepers and fillers, and of the tests' stand-ins for a worker.
var daemons = regexp.MustCompile(`^\S*drover\S* (.* )?(worker|coordinator|dev|hand|keeper (run|fill))\b`)

// quitWithin is how long a Go program may take to print its goroutines.
const quitWithin = 3 * time.Second

// goroutines ends a host's drover processes with SIGQUIT, and returns where their goroutines were.
func goroutines(h *host.Host) string {
	var b strings.Builder
	for _, pid := range h.Processes(daemons) {
		command, _ := os.ReadFile(proc.Path(pid, "cmdline")) // it may have ended
		fmt.Fprintf(&b, "--- %s: the goroutines of %d, %s\n", h.Name, pid, strings.ReplaceAll(string(command), "\x00", " "))
		b.WriteString(condensed(quit(h, pid)))
	}
	return b.String()
}

// quit sends SIGQUIT to a process, and returns what it then writes to its log file or to the journal.
func quit(h *host.Host, pid int) string {
	inside := proc.InnerPid(pid)
	var log *os.File
	if info, err := os.Stat(proc.Path(pid, "fd/2")); err == nil && info.Mode().IsRegular() {
		if log, err = os.Open(proc.Path(pid, "fd/2")); err != nil {
			return err.Error()
		}
		defer log.Close()
		_, _ = log.Seek(0, io.SeekEnd) // else the whole log is searched
	}
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err.Error()
	}
	defer unix.Close(pidfd)
	_ = unix.PidfdSendSignal(pidfd, unix.SIGQUIT, nil, 0) // it may have ended
	for end := time.Now().Add(quitWithin); time.Now().Before(end); {
		if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, 100); n > 0 {
			break
		}
	}
	if log != nil {
		text, _ := io.ReadAll(log) // a part is better than nothing
		return string(text)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*quitWithin)
	defer cancel()
	text, _ := h.Run(ctx, "sh", "-c", "journalctl --sync; journalctl --boot --output=cat _PID="+strconv.Itoa(inside))
	return text
}

var (
	goroutineHead = regexp.MustCompile(`(?m)^goroutine \d+ [^\[\n]*\[([^,\]]+)`)
	ownFrame      = regexp.MustCompile(`(?m)^\s*drover/(\S+\.go:\d+)`)
)

// condensed shortens a dump of goroutines to one line for each kind, with only this module's frames.
func condensed(dump string) string {
	same := map[string]int{}
	heads := goroutineHead.FindAllStringSubmatchIndex(dump, -1)
	for i, head := range heads {
		end := len(dump)
		if i+1 < len(heads) {
			end = heads[i+1][0]
		}
		line := ""
		for _, frame := range ownFrame.FindAllStringSubmatch(dump[head[1]:end], -1) {
			line += " < " + frame[1]
		}
		if line != "" {
			same[dump[head[2]:head[3]]+line]++
		}
	}
	var b strings.Builder
	for _, line := range slices.Sorted(maps.Keys(same)) {
		fmt.Fprintf(&b, "    %d × %s\n", same[line], line)
	}
	return b.String()
}
