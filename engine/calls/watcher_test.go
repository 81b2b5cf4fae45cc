package calls

import (
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

func TestAWatcherKnowsWhenAStoppedSleepEnds(t *testing.T) {
	w, err := Watch()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	runtime.LockOSThread() // a tracer is a thread
	defer runtime.UnlockOSThread()
	started, cmd := Now(), exec.Command("sleep", "3600")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: unix.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { cmd.Process.Kill(); cmd.Wait() }()
	pid := cmd.Process.Pid
	for tick := time.Tick(time.Millisecond); ; <-tick {
		if p, err := proc.Stat(pid); err != nil || p.State == "S" {
			break
		}
	}
	since := Now()
	if err := unix.PtraceSeize(pid); err != nil {
		t.Fatal(err)
	}
	unix.PtraceInterrupt(pid)
	unix.Wait4(pid, nil, 0, nil)

	waits, err := w.Waits(since)
	got := waits[pid]
	for _, deadline := range []Instant{got.Deadline, got.BlockDeadline} {
		if err != nil || got.Block != Sleep || deadline < started.Add(time.Hour) || deadline > Now().Add(time.Hour) {
			t.Fatalf("a sleep of an hour from %d: %+v, %v", started, got, err)
		}
	}
	if later, err := w.Waits(Now()); err != nil || later[pid].Deadline != 0 || later[pid].Block != Sleep {
		t.Errorf("a later freeze gets %+v, %v", later[pid], err)
	}
}
