package programs

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// TestTheLifeOfAWorkload is what becomes of workloads that do not move.
func TestTheLifeOfAWorkload(t *testing.T) {
	s := fixture.New(t, cluster.Options{})
	s.Install(t, packageOf("counter"))
	inTurn(t, s, []subtest{
		{"it runs where it is asked to, and asking twice changes nothing", runsOnce},
		{"it runs in a world of its own", runsApart},
		{"its output can be read, by stream and from the end", hasOutput},
		{"how it ended is recorded", endIsRecorded},
		{"it is stopped by the signal asked for, or killed after the grace", isStopped},
		{"it outlives its worker", outlivesWorker},
		{"what ends while the worker is dead is recorded", endsWithoutWorker},
		{"an adopted tree moves there and back", adoptedMoves},
		{"a file that it writes and that would not move with it keeps it", staleFileKeepsIt},
	})
}

func runsOnce(t *testing.T, s *fixture.Cluster) {
	for range 2 {
		s.Do(t, "run", "once", "--host", "alpha", "--", "sleep", "1000")
	}
	w := s.Workload(t, "once")
	if w.Owner != "alpha" || w.Status.State != workload.Running || w.Status.Processes != 2 { // sleep and its init
		t.Errorf("it is %+v", w)
	}
	if list := s.Do(t, "list"); !strings.Contains(list, "once") || !strings.Contains(list, "alpha") || strings.Count(list, "\n") != 2 {
		t.Errorf("the list is\n%s", list)
	}
	if shown := s.Do(t, "show", "once"); !strings.Contains(shown, "sleep 1000") || !strings.Contains(shown, strconv.Itoa(w.Status.Pid)) {
		t.Errorf("it is shown as\n%s", shown)
	}
	hosts := fixture.Decode[[]api.Host](t, s, "list", "hosts")
	if len(hosts) != 2 {
		t.Fatalf("the hosts are %v", hosts)
	}
	for _, h := range hosts {
		if h.State != "up" || h.Facts.Engine.Version == "" || h.Facts.MemoryFree <= 0 {
			t.Errorf("host %s is shown as %+v", h.Name, h)
		}
	}
	s.Refuses(t, errs.Conflict, []string{"once"}, "rm", "once")
	s.Do(t, "rm", "--force", "once")
	s.Refuses(t, errs.NotFound, []string{"once"}, "show", "service/once")
}

func runsApart(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "apart", "--no-init", "--host", "beta", "--address", "10.77.0.60/24", "--env", "SEED=7", "--dir", "/var/tmp", "--user", "65534:65534", "--",
		"sh", "-c", "echo $$ $SEED $(pwd) $(id -u):$(id -g) $(ip -br -4 address show eth0 | tr -s ' '); exec sleep 1000")
	const want = "1 7 /var/tmp 65534:65534 eth0"
	hosttest.Eventually(t, "it has looked around", func() bool { return output(t, s, "apart") != "" })
	if got := output(t, s, "apart"); !strings.HasPrefix(got, want) || !strings.Contains(got, "10.77.0.60/24") {
		t.Errorf("it says %q, want %q and its address", got, want)
	}
	s.Do(t, "rm", "--force", "apart")
}

func hasOutput(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "talker", "--host", "alpha", "--", "sh", "-c", "echo one; echo two; echo three >&2; echo four")
	s.AwaitState(t, "talker", workload.Exited)
	for _, c := range []struct{ args, want string }{
		{"--stream stdout", "one\ntwo\nfour\n"},
		{"--stream stderr", "three\n"},
		{"--stream stdout --tail 2", "two\nfour\n"},
		{"--stream stdout --follow", "one\ntwo\nfour\n"},
		{"--stream stderr --json", `{"line":"three"}` + "\n"},
	} {
		if got := s.Do(t, append([]string{"logs", "talker"}, strings.Fields(c.args)...)...); got != c.want {
			t.Errorf("logs %s says %q, want %q", c.args, got, c.want)
		}
	}
	s.Do(t, "rm", "talker")
}

func endIsRecorded(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "seven", "--host", "alpha", "--", "sh", "-c", "exit 7")
	s.Do(t, "run", "shot", "--host", "alpha", "--", "sleep", "1000")
	hosttest.Run(t, s.Alpha.Host, "kill", "-KILL", strconv.Itoa(s.Workload(t, "shot").Status.Pid))
	if w := s.AwaitState(t, "seven", workload.Exited); w.Status.ExitCode == nil || *w.Status.ExitCode != 7 || w.Status.Signal != 0 {
		t.Errorf("exit 7 is recorded as %+v", w.Status)
	}
	if w := s.AwaitState(t, "shot", workload.Exited); w.Status.Signal != 9 {
		t.Errorf("kill -9 is recorded as %+v", w.Status)
	}
	if list := s.Do(t, "list"); !strings.Contains(list, "exited (crashed, exit code 7)") || !strings.Contains(list, "exited (crashed, signal KILL)") {
		t.Errorf("the list is\n%s", list)
	}
	s.Do(t, "rm", "seven")
	s.Do(t, "rm", "shot")
}

func isStopped(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "polite", "--host", "alpha", "--", "sh", "-c", "trap 'exit 3' USR1; echo ready; while :; do sleep 0.05; done")
	s.Do(t, "run", "deaf", "--host", "alpha", "--", "sh", "-c", "trap '' TERM; echo ready; while :; do sleep 0.05; done")
	for _, name := range []string{"polite", "deaf"} {
		awaitOutput(t, s, name, "ready")
	}
	for range 2 { // the second changes nothing
		s.Do(t, "stop", "polite", "--signal", "USR1")
		s.Do(t, "stop", "deaf", "--grace", "100ms")
	}
	if w := s.Workload(t, "polite"); w.Status.State != workload.Exited || w.Status.ExitCode == nil || *w.Status.ExitCode != 3 {
		t.Errorf("polite is recorded as %+v", w.Status)
	}
	if w := s.Workload(t, "deaf"); w.Status.State != workload.Exited || w.Status.Signal != 9 {
		t.Errorf("deaf is recorded as %+v", w.Status)
	}
	s.Do(t, "rm", "polite")
	s.Do(t, "rm", "deaf")
}

func outlivesWorker(t *testing.T, s *fixture.Cluster) {
	startCounting(t, s)
	pid := s.Workload(t, "count").Status.Pid
	fixture.Check(t, s.Alpha.Daemon.Kill(t.Context()))
	counts(t, s.Alpha)
	fixture.Check(t, s.Alpha.Restart(t.Context()))
	s.AwaitUp(t, "alpha")
	if w := s.AwaitState(t, "count", workload.Running); w.Status.Pid != pid || w.Status.Processes != 4 {
		t.Errorf("it had pid %d and is now %+v", pid, w.Status)
	}
	s.Move(t, "count", "beta")
	counts(t, s.Beta)
}

func endsWithoutWorker(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "brief", "--host", "alpha", "--", "sh", "-c", "trap 'exit 5' TERM; echo ready; while :; do sleep 0.05; done")
	awaitOutput(t, s, "brief", "ready")
	pid := strconv.Itoa(s.Workload(t, "brief").Status.Pid)
	fixture.Check(t, s.Alpha.Daemon.Kill(t.Context()))
	hosttest.Run(t, s.Alpha.Host, "kill", "-TERM", pid)
	hosttest.Eventually(t, "it has ended", func() bool { return s.Alpha.Command(t.Context(), "kill", "-0", pid).Run() != nil })
	fixture.Check(t, s.Alpha.Restart(t.Context()))
	s.AwaitUp(t, "alpha")
	if w := s.AwaitState(t, "brief", workload.Exited); w.Status.ExitCode == nil || *w.Status.ExitCode != 5 {
		t.Errorf("it is recorded as %+v", w.Status)
	}
	s.Do(t, "rm", "brief")
}

func adoptedMoves(t *testing.T, s *fixture.Cluster) { adoptedMovesUnder(t, s, nil) }

// adoptedMovesUnder is adoptedMoves with a program that starts the tree.
func adoptedMovesUnder(t *testing.T, s *fixture.Cluster, under []string) {
	d := hosttest.Start(t, s.Alpha.Host, "old", slices.Concat(under, []string{"counter", "-processes", "3", "-say", "0"})...)
	t.Cleanup(func() { s.Ask(t, "rm", "--force", "old") })
	hosttest.Run(t, s.Beta.Host, "touch", "/var/log/old.log") // its output, which is empty on both
	hosttest.Eventually(t, "it has its three processes", func() bool { return len(processStates(t, s.Alpha, "counter")) == 3 })
	s.Do(t, "adopt", "old", "--host", "alpha", "--pid", strconv.Itoa(d.Pid))
	if w := s.Workload(t, "old"); w.Status.Pid != d.Pid || w.Status.Processes != 3 {
		t.Errorf("it is adopted as %+v, its pid is %d", w.Status, d.Pid)
	}
	for _, to := range []string{"beta", "alpha"} {
		s.Move(t, "old", to)
		s.AwaitWorkload(t, "old", "three processes are known on "+to, func(w api.Workload) bool { return w.Status.Processes == 3 })
		if w := s.Workload(t, "old"); w.Owner != to || w.Status.Pid != d.Pid || w.Status.State != workload.Running {
			t.Errorf("moved to %s it is on %s: %+v", to, w.Owner, w.Status)
		}
	}
	s.Do(t, "rm", "--force", "old")
}

// staleFileKeepsIt has the target hold a file of the same name and size as one that the tree writes: the tree would go on with what is in that.
func staleFileKeepsIt(t *testing.T, s *fixture.Cluster) {
	const stale = "mkdir -p /var/lib/ledger && head -c 513 /dev/zero > /var/lib/ledger/state"
	for _, m := range s.Workers {
		hosttest.Run(t, m.Host, "sh", "-c", stale)
		defer hosttest.Run(t, m.Host, "rm", "-r", "/var/lib/ledger")
	}
	s.Do(t, "run", "ledger", "--host", "alpha", "--no-find-volumes", "--", "counter", "-processes", "1", "-status", "/var/lib/ledger/state", "-say", "0")
	size := func() string { return hosttest.Run(t, s.Alpha.Host, "stat", "-c", "%s", "/var/lib/ledger/state") }
	hosttest.Eventually(t, "it writes", func() bool { return strings.TrimSpace(size()) == "513" })
	s.Refuses(t, errs.Refused, []string{"/var/lib/ledger/state is written by the service"}, "migrate", "ledger", "--to", "beta")
	if w := s.Workload(t, "ledger"); w.Owner != "alpha" || w.Status.State != workload.Running {
		t.Errorf("after the refusal it is %+v", w)
	}
	s.Do(t, "rm", "--force", "ledger")
}
