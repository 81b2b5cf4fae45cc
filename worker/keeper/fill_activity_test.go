package keeper

import (
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/testenv/testwait"
)

func TestAProcessThatWantsACPUIsToldFromOneThatIsStopped(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", "while :; do :; done")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	becomes := func(want bool) {
		t.Helper()
		var runnable bool
		var used time.Duration
		if !testwait.Holds(func() bool { runnable, used = activity(cmd.Process.Pid); return runnable == want && used > 0 }) {
			t.Fatalf("it is runnable: %t, and has used %s", runnable, used)
		}
	}
	becomes(true)
	if err := cmd.Process.Signal(unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	becomes(false)
}
