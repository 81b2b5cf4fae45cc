package placeholder

import (
	"encoding/json"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/internal/container/probes"
	"drover/worker/internal/tree/cgroup"
)

// A failed liveness probe would have the kubelet kill a held source, and with it the way back. So a process of its own, the
// sitter, answers the probes while the tree stands still. It outlasts the worker.

// asProbeResponder is the first argument of a sitter.
const asProbeResponder = "sitter"

// ProbeResponder says whose probes a sitter answers.
type ProbeResponder struct {
	Pid    int
	Cgroup string
	While  string // the sitter ends when this file or the tree is gone
	Probes workload.Probes
}

// Start starts the sitter, unless there is one.
func (s ProbeResponder) Start() error {
	if len(s.Probes.Ports) == 0 { // the kubelet does not count an exec that a frozen cgroup refuses
		return nil
	}
	arg, err := json.Marshal(s)
	if err != nil {
		return err
	}
	cmd := exec.Command("/proc/self/exe", asProbeResponder, string(arg))
	cmd.Args[0], cmd.Dir, cmd.SysProcAttr = Name, "/", &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	go cmd.Wait() //nolint:errcheck // nobody could do anything about it
	return nil
}

func runProbeResponder(arg string) int {
	var s ProbeResponder
	if json.Unmarshal([]byte(arg), &s) != nil {
		return 1
	}
	note, err := os.Open(s.While)
	if err != nil || unix.Flock(int(note.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil {
		return 0
	}
	defer note.Close()
	const every = 100 * time.Millisecond
	var stop func()
	for was, group := false, cgroup.Group(s.Cgroup); isLinked(note) && group.Populated(); wait.For(every) {
		held := group.Frozen() || proc.StatusHead(s.Pid).Int("TracerPid") != 0
		if held && was && stop == nil { // most pauses are shorter
			stop, _ = probes.Answer(proc.Path(s.Pid, "ns/net"), s.Probes) // it is tried again
		} else if !held && stop != nil {
			stop()
			stop = nil
		}
		was = held
	}
	return 0
}

func isLinked(f *os.File) bool {
	var st unix.Stat_t
	return unix.Fstat(int(f.Fd()), &st) == nil && st.Nlink > 0
}
