package inject

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"drover/testenv/testwait"
)

// counterRole says what this test program is: the tracer in a pid namespace of its own, or its tracee.
const counterRole = "DROVER_TEST_COUNTER"

func init() {
	if os.Getenv(counterRole) == "tracee" { // its clone never returns, because the child neither ends nor executes
		_, _, _ = unix.RawSyscall(unix.SYS_CLONE, unix.CLONE_VFORK|uintptr(unix.SIGCHLD), 0, 0)
		for {
			_, _, _ = unix.RawSyscall(unix.SYS_PPOLL, 0, 0, 0)
		}
	}
}

func TestThePidCounterIsBackBeforeASlowCloneReturns(t *testing.T) {
	self := func(role string, attr syscall.SysProcAttr) *exec.Cmd {
		cmd := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$")
		cmd.Env, cmd.SysProcAttr = append(os.Environ(), counterRole+"="+role, "GODEBUG=asyncpreemptoff=1"), &attr // a signal would restart the clone
		return cmd
	}
	if os.Getenv(counterRole) == "" {
		out, err := self("tracer", syscall.SysProcAttr{
			Cloneflags:  unix.CLONE_NEWPID | unix.CLONE_NEWUSER,
			UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}},
		}).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	runtime.LockOSThread()
	const want, usual = 1000, 5000
	counter, err := openPidCounter(startSpinners())
	must(err)
	_, err = counter.WriteAt(fmt.Append(nil, usual), 0)
	must(err)
	cmd := self("tracee", syscall.SysProcAttr{Ptrace: true}) // it ends with the namespace
	must(cmd.Start())
	tracee := &thread{tid: cmd.Process.Pid}
	_, _, err = nextEvent(tracee.tid)
	must(err)
	must(unix.PtraceSetOptions(tracee.tid, unix.PTRACE_O_TRACESYSGOOD))
	for atClone := false; !atClone; {
		var r registers
		must(tracee.step())
		must(r.read(tracee.tid))
		nr, flags := r.call()
		atClone = nr == unix.SYS_CLONE && flags == unix.CLONE_VFORK|uint64(unix.SIGCHLD)
	}
	must(counter.assign(tracee.tid, want))
	text, err := os.ReadFile(counter.Name())
	must(err)
	if now, _ := strconv.Atoi(strings.TrimSpace(string(text))); now < usual {
		t.Errorf("the counter is at %d, want %d or more", now, usual)
	}
	testwait.Until(t, "a task has the id", func() bool { return unix.Kill(want, 0) == nil })
}
