package programs

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// sleeper ends if its sleep does. The table of all calls is in testenv/engine.
const sleeper = `perl -e 'sleep 3600; exit 3'`

// restarted matches /proc/PID/syscall of a process in restart_syscall.
var restarted = regexp.MustCompile(fmt.Sprintf("(?m)^%d ", unix.SYS_RESTART_SYSCALL))

// sleepsThroughAll takes a restore point of a sleeper on alpha, and moves it there and back.
func sleepsThroughAll(t *testing.T, s *fixture.Cluster, name string) {
	t.Helper()
	s.Do(t, "protect", name, "--every", "1h")
	for _, to := range []string{"beta", "alpha"} {
		s.Move(t, name, to)
	}
	pid := s.AwaitState(t, name, workload.Running).Status.Pid
	if waits := on(t, s.Alpha, fmt.Sprintf("{ echo %d; pgrep -P %[1]d || true; } | xargs -I@ cat /proc/@/syscall", pid)); !restarted.MatchString(waits) {
		t.Errorf("its processes are in these calls:\n%s", waits)
	}
}

// The kernel does not wait for the filler at the word of a lock with priority inheritance.
func noCallEndsWhileMemoryIsFilledIn(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "waiter", "--host", "alpha", "--", "waiter")
	s.Do(t, "update", "waiter", "--accept", "ipc:SEM_UNDO")
	hosttest.Eventually(t, "the timeouts are over", func() bool {
		said := output(t, s, "waiter")
		return strings.Contains(said, "expect ") && strings.Count(said, "/timeout/") == 2*strings.Count(said, "ended ")
	})
	before := output(t, s, "waiter")
	s.Move(t, "waiter", "beta", "--fill", "running")
	for line := range strings.Lines(output(t, s, "waiter")) {
		if !strings.Contains(before, line) {
			t.Errorf("after the move it says %q", line)
		}
	}
	s.Do(t, "rm", "--force", "waiter")
	on(t, s.Beta, "rm /run/waiter-*") // its lock files
}

func TestNoKindOfWorkloadWakesFromItsSleep(t *testing.T) {
	s := podmanCluster(t, true)
	hosttest.Image(t, s.Alpha.Host, "perl", "/usr/bin/perl")
	for _, m := range s.Workers {
		on(t, m, "cat > /etc/systemd/system/nap.service <<'END'\n[Service]\nExecStart="+sleeper+
			"\nUser=nobody\nPrivateTmp=yes\nProtectSystem=strict\nSystemCallFilter=@system-service\nMemoryDenyWriteExecute=yes\nEND\nsystemctl daemon-reload")
	}
	on(t, s.Alpha, "systemctl start nap; podman run -d --name db perl "+sleeper)
	s.Do(t, "run", "plain", "--host", "alpha", "--", "sh", "-c", "exec "+sleeper)
	s.Do(t, "adopt", "nap", "--host", "alpha", "--unit", "nap.service")
	s.Do(t, "adopt", "db", "--host", "alpha", "--container", "podman:db")
	s.Do(t, "adopt", "bare", "--host", "alpha", "--pid", on(t, s.Alpha, "cd /; setsid "+sleeper+" </dev/null >/dev/null 2>&1 & echo $!"))
	for _, name := range []string{"plain", "nap", "db", "bare"} {
		t.Run(name, func(t *testing.T) { sleepsThroughAll(t, s, name) })
	}
}

func TestAContainerOfDockerDoesNotWakeFromItsSleep(t *testing.T) {
	s := dockerCluster(t, "")
	on(t, s.Alpha, "docker run -d --name db small "+sleeper)
	s.Do(t, "adopt", "db", "--host", "alpha", "--container", "docker:db")
	sleepsThroughAll(t, s, "db")
}
