package programs

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// followedOutputGoesOn: a program writes numbers to both of its streams. Who follows them while it moves there and back, and while
// its worker is killed and started again, gets each number once and in order.
func followedOutputGoesOn(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "ticks", "--host", "alpha", "--", "sh", "-c",
		"i=0; while :; do i=$((i+1)); echo out $i; echo err $i >&2; sleep 0.004; done")
	awaitOutput(t, s, "ticks", "err 1\n")
	follower := hosttest.Start(t, s.Coordinators[0].Host, "follower", drover, "logs", "ticks", "--follow")
	bored := hosttest.Start(t, s.Coordinators[0].Host, "bored", drover, "logs", "ticks", "--follow", "--tail", "1")
	upToNow := func() {
		t.Helper()
		for _, stream := range []string{"stdout", "stderr"} {
			lines := strings.Fields(s.Do(t, "logs", "ticks", "--tail", "1", "--stream", stream)) // and what came while it was read
			now := strings.Join(lines[len(lines)-2:], " ")
			hosttest.Eventually(t, "the follower has "+now, func() bool { return strings.Contains(follower.Log(), "\n"+now+"\n") })
		}
	}
	for _, to := range []string{"beta", "alpha", "beta"} {
		upToNow()
		s.Move(t, "ticks", to)
	}
	upToNow()
	fixture.Check(t, s.Beta.Daemon.Kill(t.Context()))
	fixture.Check(t, s.Beta.Restart(t.Context()))
	s.AwaitUp(t, "beta")
	upToNow()

	fixture.Check(t, bored.Signal(unix.SIGINT))
	if err := bored.Wait(t.Context()); err != nil {
		t.Errorf("after ctrl-C it ended with %v", err)
	}
	s.Do(t, "stop", "ticks")
	s.AwaitState(t, "ticks", workload.Exited)
	if err := follower.Wait(t.Context()); err != nil {
		t.Errorf("once the workload had ended, the follower ended with %v", err)
	}
	for _, stream := range []string{"out", "err"} {
		written := strings.Count(s.Do(t, "logs", "ticks", "--stream", "std"+stream), "\n")
		inOrder(t, follower.Log(), stream, 1, written)
		inOrder(t, bored.Log(), stream, 0, 0)
	}
	s.Do(t, "rm", "--force", "ticks")
}

// inOrder fails the test unless the log has a stream's numbers from first to last, each once. 0 is any.
func inOrder(t *testing.T, log, stream string, first, last int) {
	t.Helper()
	before := first - 1
	for line := range strings.Lines(log) {
		var n int
		if _, err := fmt.Sscanf(line, stream+" %d\n", &n); err != nil {
			continue
		}
		if before >= 0 && n != before+1 {
			t.Fatalf("std%s: after %d comes %d", stream, before, n)
		}
		before = n
	}
	if before <= 0 || last > 0 && before != last {
		t.Errorf("std%s: it ends with %d, want %d", stream, before, last)
	}
}
