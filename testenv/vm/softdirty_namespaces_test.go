package vm_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine/track"
	"drover/internal/linux/proc"
	"drover/testenv/internal/fixture"
	"drover/testenv/testwait"
)

// pidNamespacesHangNobody needs a kernel before 6.9 in which nobody has attached the programs yet.
func pidNamespacesHangNobody(t *testing.T) {
	t.Run("nested", aProcessInAPidNamespaceIsRefused)
	t.Run("stuck at the start", aNamespaceThatCannotEndFailsTheProbe)
	t.Run("stuck later", aNamespaceThatCannotEndHoldsUpNoWatch)
	t.Run("anchored", withAnAnchorAWatchEndsWithItsPidNamespace)
}

const probesEnv = "DROVER_VMTEST_PROBES"

// With probesEnv this binary probes for each line of its input, says the result, and keeps a watch if it has passed.
func init() {
	if os.Getenv(probesEnv) == "" {
		return
	}
	var w *track.MMWatch
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		if w != nil {
			w.Close()
		}
		err := track.ProbeMMWatch()
		if err == nil {
			w, err = track.OpenMMWatch(os.Getpid())
		}
		switch {
		case errors.Is(err, track.ErrNested):
			fmt.Println("nested")
		case errors.Is(err, track.ErrStalled):
			fmt.Println("stalled")
		default:
			fmt.Println(err)
		}
	}
	os.Exit(0)
}

// prober starts such a process, as the child of a shell. If nested, that is the init of a new pid namespace, and the
// test ends by killing it.
func prober(t *testing.T, nested bool) (expect func(want string)) {
	t.Helper()
	self, err := os.Executable()
	fixture.Check(t, err)
	cmd := exec.Command("sh", "-ec", `if test $$ = 1; then mount --make-rprivate /; mount -t proc proc /proc; fi; `+probesEnv+`=1 "$0"; exit`, self)
	if nested {
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS}
	}
	in, err := cmd.StdinPipe()
	fixture.Check(t, err)
	out, err := cmd.StdoutPipe()
	fixture.Check(t, err)
	fixture.Check(t, cmd.Start())
	t.Cleanup(func() {
		if nested {
			fixture.Check(t, cmd.Process.Kill())
		} else {
			in.Close()
		}
		returns(t, "it has ended", func() { _ = cmd.Wait() })
	})
	return func(want string) {
		t.Helper()
		var said string
		returns(t, "it has probed", func() {
			_, _ = io.WriteString(in, "\n")
			said, _ = bufio.NewReader(out).ReadString('\n')
		})
		if strings.TrimSpace(said) != want {
			t.Errorf("it says %q, want %q", said, want)
		}
	}
}

// returns fails the test if f hangs.
func returns(t *testing.T, what string, f func()) {
	t.Helper()
	var done atomic.Bool
	go func() { f(); done.Store(true) }()
	testwait.Until(t, what, done.Load)
}

// stuckNamespace kills the init of a pid namespace while this test traces its child, as CRIU does in a dump. The init
// cannot end before the test has.
func stuckNamespace(t *testing.T) {
	t.Helper()
	runtime.LockOSThread() // the thread is the tracer, and ends with the test's goroutine
	cmd := exec.Command("sh", "-c", "sleep 600; exit")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID}
	fixture.Check(t, cmd.Start())
	var child int
	testwait.Until(t, "the init has a child", func() bool {
		children, _ := os.ReadFile(proc.Path(cmd.Process.Pid, fmt.Sprintf("task/%d/children", cmd.Process.Pid)))
		_, err := fmt.Sscan(string(children), &child)
		return err == nil
	})
	fixture.Check(t, unix.PtraceSeize(child))
	t.Cleanup(func() {
		for status := unix.WaitStatus(0); !status.Signaled(); {
			_, err := unix.Wait4(child, &status, unix.WALL, nil)
			fixture.Check(t, err)
		}
		returns(t, "the namespace has ended", func() { _ = cmd.Wait() })
	})
	fixture.Check(t, cmd.Process.Kill())
	testwait.Until(t, "the init waits for its child", func() bool {
		stack, _ := os.ReadFile(proc.Path(cmd.Process.Pid, "stack"))
		return strings.Contains(string(stack), "zap_pid_ns_processes")
	})
}

func aProcessInAPidNamespaceIsRefused(t *testing.T) { prober(t, true)("nested") }

func aNamespaceThatCannotEndFailsTheProbe(t *testing.T) {
	expect := prober(t, false)
	stuckNamespace(t)
	expect("stalled")
}

func aNamespaceThatCannotEndHoldsUpNoWatch(t *testing.T) {
	expect := prober(t, false)
	expect("<nil>")
	stuckNamespace(t)
	expect("<nil>")
}

// withAnAnchorAWatchEndsWithItsPidNamespace is a test host's power cut. Another namespace holds up all grace periods
// meanwhile, so any wait for one would show.
func withAnAnchorAWatchEndsWithItsPidNamespace(t *testing.T) {
	fixture.Check(t, track.MMAnchor())
	stuckNamespace(t)
	prober(t, true)("<nil>")
}
