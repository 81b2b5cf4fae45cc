package inject

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"drover/testenv/testwait"
)

func TestAProgramThatKeepsStartingThreadsTakesNoWantedID(t *testing.T) {
	self := func(role string) *exec.Cmd {
		cmd := exec.Command("/proc/self/exe", "-test.v", "-test.timeout=2m", "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), counterRole+"="+role)
		return cmd
	}
	switch os.Getenv(counterRole) {
	case "rival":
		go startThreads()
		<-t.Context().Done()
	case "":
		cmd := self("tracer")
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID, Setsid: true}
		if a := cmd.SysProcAttr; os.Geteuid() != 0 {
			a.Cloneflags |= unix.CLONE_NEWUSER
			a.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		}
		out, err := cmd.CombinedOutput()
		if t.Logf("%s", out); err != nil {
			t.Fatal(err)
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
	const first, clones, usual = 1000, 300, 5000
	counter, err := openPidCounter(startSpinners())
	must(err)
	_, err = counter.WriteAt(fmt.Append(nil, usual), 0)
	must(err)
	for range 3 {
		must(self("rival").Start())
	}
	cmd := exec.Command("bash", "-c", "while :; do (:); done") // all end with the namespace
	cmd.SysProcAttr = &syscall.SysProcAttr{Ptrace: true}
	must(cmd.Start())
	tracee := &thread{tid: cmd.Process.Pid}
	_, _, err = nextEvent(tracee.tid)
	must(err)
	must(unix.PtraceSetOptions(tracee.tid, unix.PTRACE_O_TRACESYSGOOD))
	hurry(tracee.tid)
	hurry(0) // the steps between the clones would take long on a busy machine
	missed := 0
	for i := range clones {
		var r registers
		for atClone := false; !atClone; {
			must(tracee.step())
			must(r.read(tracee.tid))
			nr, _ := r.call()
			atClone = nr == unix.SYS_CLONE
		}
		want := first + 10*i
		must(counter.assign(tracee.tid, want))
		_, _, err = nextEvent(tracee.tid)
		must(err)
		if must(r.read(tracee.tid)); int(r.result()) != want {
			missed++
		}
	}
	t.Logf("%d of %d clones have missed their id", missed, clones)
	tolerated := 2 // a hypervisor may hold up a CPU for longer than spinAtMost
	if unix.SchedSetAttr(0, &hurried, 0) != nil {
		tolerated = clones - 1 // the spinners need a capability
	}
	if missed > tolerated {
		t.Errorf("want at most %d misses", tolerated)
	}
}

// startThreads starts one thread after another, without end.
func startThreads() {
	runtime.LockOSThread() // the thread ends with the goroutine
	go startThreads()
}

func TestSpinnersEndWithoutARelease(t *testing.T) {
	s := startSpinners()
	s.awaitStart()
	s.occupy()
	runtime.GC() // it must not wait for them
	s.close()
	for i := range s.seen {
		testwait.Until(t, "a spinner has ended", func() bool { return atomic.LoadUint32(&s.seen[i]) == closedRound })
	}
}
