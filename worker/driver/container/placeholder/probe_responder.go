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
	"drover/worker/tree/cgroup"
)

// If a liveness probe failed while a pod is frozen on its source, the kubelet would kill the container, and the move
// could no longer be rolled back. So a separate process, the probe responder, answers the probes while the tree is
// frozen or traced. It keeps running if the worker dies.

// asProbeResponder is the first argument that makes Main run a probe responder.
const asProbeResponder = "sitter"

// ProbeResponder describes the container whose probes are to be answered.
type ProbeResponder struct {
	Pid    int
	Cgroup string
	While  string // the responder ends when this file or the tree is gone
	Probes workload.Probes
}

// Start starts the responder's process, which exits at once if the container already has one.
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

// runProbeResponder is the main function of the responder. arg is a ProbeResponder in JSON. It returns the exit code.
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
			stop, _ = probeAnswer(proc.Path(s.Pid, "ns/net"), s.Probes) // it is tried again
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
