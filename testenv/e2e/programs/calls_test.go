package programs

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/workload"
	"drover/testenv/host/hosttest"
)

// sleeper ends if its sleep does. The table of all calls is in testenv/engine.
const sleeper = `perl -e 'sleep 3600; exit 3'`

// restarted matches /proc/PID/syscall of a process in restart_syscall.
var restarted = regexp.MustCompile(fmt.Sprintf("(?m)^%d ", unix.SYS_RESTART_SYSCALL))

// sleepsThroughAll takes a restore point of a sleeper on alpha, and moves it there and back.
func (s *stage) sleepsThroughAll(t *testing.T, name string) {
	t.Helper()
	s.do(t, "protect", name, "--every", "1h")
	for _, to := range []string{"beta", "alpha"} {
		s.move(t, name, to)
	}
	pid := s.awaitState(t, name, workload.Running).Status.Pid
	if waits := on(t, s.alpha, fmt.Sprintf("{ echo %d; pgrep -P %[1]d || true; } | xargs -I@ cat /proc/@/syscall", pid)); !restarted.MatchString(waits) {
		t.Errorf("its processes are in these calls:\n%s", waits)
	}
}

// The kernel does not wait for the filler at the word of a lock with priority inheritance.
func TestNoCallEndsWhileItsMemoryIsFilledIn(t *testing.T) {
	s := newStage(t, "waiter")
	s.do(t, "run", "waiter", "--host", "alpha", "--", "waiter")
	hosttest.Eventually(t, "the timeouts are over", func() bool {
		said := s.do(t, "logs", "waiter")
		return strings.Contains(said, "expect ") && strings.Count(said, "/timeout/") == 2*strings.Count(said, "ended ")
	})
	before := s.do(t, "logs", "waiter")
	s.move(t, "waiter", "beta", "--fill", "running")
	for line := range strings.Lines(s.do(t, "logs", "waiter")) {
		if !strings.Contains(before, line) {
			t.Errorf("after the move it says %q", line)
		}
	}
}

func TestNoKindOfWorkloadWakesFromItsSleep(t *testing.T) {
	s := containerStage(t, true)
	hosttest.Image(t, s.alpha.Host, "perl", "/usr/bin/perl")
	for _, m := range s.Workers {
		on(t, m, "cat > /etc/systemd/system/nap.service <<'END'\n[Service]\nExecStart="+sleeper+
			"\nUser=nobody\nPrivateTmp=yes\nProtectSystem=strict\nSystemCallFilter=@system-service\nMemoryDenyWriteExecute=yes\nEND\nsystemctl daemon-reload")
	}
	on(t, s.alpha, "systemctl start nap; podman run -d --name db perl "+sleeper)
	s.do(t, "run", "plain", "--host", "alpha", "--", "sh", "-c", "exec "+sleeper)
	s.do(t, "adopt", "nap", "--host", "alpha", "--unit", "nap.service")
	s.do(t, "adopt", "db", "--host", "alpha", "--container", "podman:db")
	s.do(t, "adopt", "bare", "--host", "alpha", "--pid", on(t, s.alpha, "cd /; setsid "+sleeper+" </dev/null >/dev/null 2>&1 & echo $!"))
	for _, name := range []string{"plain", "nap", "db", "bare"} {
		t.Run(name, func(t *testing.T) { s.sleepsThroughAll(t, name) })
	}
}

func TestAContainerOfDockerDoesNotWakeFromItsSleep(t *testing.T) {
	s := dockerStage(t, "")
	on(t, s.alpha, "docker run -d --name db small "+sleeper)
	s.do(t, "adopt", "db", "--host", "alpha", "--container", "docker:db")
	s.sleepsThroughAll(t, "db")
}
