package programs

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// statusFile is where the counting tree of these tests says how it stands, on a volume: it has the same size all the time.
const statusFile = "/srv/count/status"

// TestFinalStates leaves trees running, stopped and dead, on both sides, and lets them continue.
func TestFinalStates(t *testing.T) {
	s := fixture.New(t, cluster.Options{})
	s.Install(t, packageOf("counter"))
	inTurn(t, s, []subtest{
		{"a checkpoint leaves it running unless told otherwise", checkpointRunning},
		{"a checkpoint leaves it stopped until it is continued", checkpointStopped},
		{"a checkpoint leaves it dead and a restore brings it back", checkpointDead},
		{"a restore leaves it stopped until it is continued", restoreStopped},
		{"a restore lets it run that was stopped at its checkpoint", restoreOfStopped},
		{"a restore takes its files back to the checkpoint", restoreFiles},
		{"a migration leaves the copy stopped until it is continued", migrateStopped},
	})
}

// startCounting starts a tree of three processes on alpha.
func startCounting(t *testing.T, s *fixture.Cluster) {
	t.Helper()
	s.Do(t, "run", "count", "--host", "alpha", "--volume", "/srv/count:/srv/count", "--", "counter", "-status", statusFile, "-say", "0")
	t.Cleanup(func() {
		s.Ask(t, "rm", "--force", "count")
		for _, m := range s.Workers {
			if _, err := m.Run(context.WithoutCancel(t.Context()), "sh", "-c", "rm -rf /srv/count* /var/tmp/image*"); err != nil {
				t.Error(err)
			}
		}
	})
	counts(t, s.Alpha)
}

// beat is how far the tree has come, as it says itself; a fault is the test's failure.
func beat(t *testing.T, m *cluster.Member) int {
	t.Helper()
	b, err := os.ReadFile(m.Path(statusFile))
	var r struct{ Beat, Processes, Faults int }
	if err != nil || json.Unmarshal(b, &r) != nil { // not there yet, or just being written
		return 0
	}
	if r.Faults != 0 {
		t.Fatalf("the tree has found faults: %s", b)
	}
	return r.Beat
}

// counts returns when the tree has gone on counting.
func counts(t *testing.T, m *cluster.Member) int {
	t.Helper()
	first := beat(t, m)
	hosttest.Eventually(t, "the tree counts on "+m.Name, func() bool { return beat(t, m) > first+10 })
	return beat(t, m)
}

// processStates are the states of a host's processes that run a program, by pid and command line.
func processStates(t *testing.T, m *cluster.Member, program string) map[string]string {
	t.Helper()
	states := map[string]string{}
	for line := range strings.Lines(hosttest.Run(t, m.Host, "ps", "-e", "-o", "stat=,pid=,args=")) {
		f := strings.Fields(line)
		if len(f) > 2 && f[2] == program {
			states[strings.Join(f[1:], " ")] = f[0][:1]
		}
	}
	return states
}

// standsStill fails unless every process is stopped and the tree has not counted on.
func standsStill(t *testing.T, s *fixture.Cluster, m *cluster.Member) {
	t.Helper()
	first := beat(t, m)
	states := processStates(t, m, "counter")
	if len(states) != 3 {
		t.Errorf("there are %v, want three processes", states)
	}
	for process, state := range states {
		if state != "T" {
			t.Errorf("%s is in state %s, not stopped", process, state)
		}
	}
	if now := beat(t, m); now != first {
		t.Errorf("it counted from %d to %d although it stands still", first, now)
	}
}

func checkpointRunning(t *testing.T, s *fixture.Cluster) {
	startCounting(t, s)
	before := s.Workload(t, "count").Status
	s.Do(t, "checkpoint", "count", "--dir", "/var/tmp/image")
	if after := s.Workload(t, "count").Status; after.State != workload.Running || after.Pid != before.Pid {
		t.Errorf("it was %s with pid %d and is %s with pid %d", before.State, before.Pid, after.State, after.Pid)
	}
	counts(t, s.Alpha)
	s.Refuses(t, errs.Refused, []string{"/var/tmp/image"}, "checkpoint", "count", "--dir", "/var/tmp/image")
	counts(t, s.Alpha)
}

func checkpointStopped(t *testing.T, s *fixture.Cluster) {
	startCounting(t, s)
	s.Do(t, "checkpoint", "count", "--dir", "/var/tmp/image", "--final-state", "stopped")
	s.AwaitState(t, "count", workload.Stopped)
	standsStill(t, s, s.Alpha)
	for range 2 { // the second changes nothing
		s.Do(t, "continue", "count")
		s.AwaitState(t, "count", workload.Running)
		counts(t, s.Alpha)
	}
}

func checkpointDead(t *testing.T, s *fixture.Cluster) {
	startCounting(t, s)
	s.Do(t, "checkpoint", "count", "--dir", "/var/tmp/image", "--final-state", "dead")
	s.AwaitState(t, "count", workload.Exited)
	last := beat(t, s.Alpha)
	s.Refuses(t, errs.Conflict, []string{"count"}, "continue", "count")
	s.Do(t, "restore", "count", "--host", "alpha", "--dir", "/var/tmp/image")
	s.AwaitState(t, "count", workload.Running)
	if now := counts(t, s.Alpha); now <= last {
		t.Errorf("it counts from %d, it had come to %d", now, last)
	}
	s.Refuses(t, errs.Conflict, []string{"count"}, "restore", "count", "--host", "alpha", "--dir", "/var/tmp/image")
}

// restoreFiles goes back to a checkpoint of a calculation that has written on since.
func restoreFiles(t *testing.T, s *fixture.Cluster) {
	const results = "/srv/sums/results"
	lines := func() []string {
		b, err := os.ReadFile(s.Alpha.Path(results))
		if err != nil {
			return nil
		}
		return strings.Fields(string(b[:strings.LastIndexByte(string(b), '\n')+1]))
	}
	goesOn := func() {
		t.Helper()
		was := len(lines())
		hosttest.Eventually(t, "it calculates on", func() bool { return len(lines()) > was+5 })
	}
	s.Do(t, "run", "sums", "--host", "alpha", "--volume", "/srv/sums:/out", "--",
		"sh", "-c", "exec 3>/out/results; i=0; while :; do i=$((i+1)); echo $i >&3; sleep .1; done")
	goesOn()
	s.Do(t, "checkpoint", "sums", "--dir", "/var/tmp/image")
	goesOn()
	s.Do(t, "stop", "sums", "--signal", "KILL")
	on(t, s.Alpha, "yes later | head -n 10000 >> "+results) // more than the restored tree can write over
	restored := s.Ask(t, "restore", "sums", "--host", "alpha", "--dir", "/var/tmp/image")
	if slices.Contains(lines(), "later") {
		t.Fatal("its file has what was written after the checkpoint")
	}
	goesOn()
	for i, line := range lines() {
		if line != strconv.Itoa(i+1) {
			t.Fatalf("line %d says %s", i+1, line)
		}
	}
	aside := "/srv/sums.drover-set-aside"
	if restored.Code != 0 || !strings.Contains(restored.Complaint, aside) {
		t.Errorf("with code %d it does not say that what was written since is in %s:\n%s", restored.Code, aside, restored.Complaint)
	}
	hosttest.Eventually(t, "the host lists it", func() bool { return strings.Contains(s.Do(t, "show", "host/alpha"), aside) })
	s.Do(t, "rm", "--force", "sums")
	hosttest.Run(t, s.Alpha.Host, "rm", "-r", "/var/tmp/image", "/srv/sums", aside)
	s.Do(t, "run", "next", "--host", "alpha", "--", "true") // what is gone is not listed any more
	s.Do(t, "rm", "--force", "next")
}

func restoreStopped(t *testing.T, s *fixture.Cluster) {
	startCounting(t, s)
	s.Do(t, "checkpoint", "count", "--dir", "/var/tmp/image", "--final-state", "dead")
	s.AwaitState(t, "count", workload.Exited)
	s.Do(t, "restore", "count", "--host", "alpha", "--dir", "/var/tmp/image", "--final-state", "stopped")
	s.AwaitState(t, "count", workload.Stopped)
	standsStill(t, s, s.Alpha)

	t.Log("also if its worker has died before it could record that")
	const record = " /var/lib/drover/workloads/count/record.json"
	fixture.Check(t, s.Alpha.Daemon.Kill(t.Context()))
	on(t, s.Alpha, `sed -i 's/^ "state": "stopped"/ "state": "starting"/'`+record+`; grep '^ "state": "starting"'`+record)
	fixture.Check(t, s.Alpha.Restart(t.Context()))
	soon(t, s.Alpha, `grep '^ "state": "stopped"'`+record)
	s.Do(t, "continue", "count")
	s.AwaitState(t, "count", workload.Running)
	counts(t, s.Alpha)
}

func restoreOfStopped(t *testing.T, s *fixture.Cluster) {
	startCounting(t, s)
	s.Do(t, "checkpoint", "count", "--dir", "/var/tmp/image-1", "--final-state", "stopped")
	s.Do(t, "checkpoint", "count", "--dir", "/var/tmp/image-2", "--final-state", "dead")
	s.AwaitState(t, "count", workload.Exited)
	s.Do(t, "restore", "count", "--host", "alpha", "--dir", "/var/tmp/image-2")
	s.AwaitState(t, "count", workload.Running)
	counts(t, s.Alpha)
}

func migrateStopped(t *testing.T, s *fixture.Cluster) {
	startCounting(t, s)
	s.Move(t, "count", "beta", "--final-state", "stopped")
	if w := s.AwaitState(t, "count", workload.Stopped); w.Owner != "beta" {
		t.Errorf("it is on %s", w.Owner)
	}
	standsStill(t, s, s.Beta)
	s.Do(t, "continue", "count")
	s.AwaitState(t, "count", workload.Running)
	counts(t, s.Beta)
}

func stoppedSourceIsFenced(t *testing.T, s *fixture.Cluster) {
	startCounting(t, s)
	s.Move(t, "count", "beta", "--source-final-state", "stopped")
	if w := s.AwaitState(t, "count", workload.Running); w.Owner != "beta" {
		t.Errorf("it is on %s", w.Owner)
	}
	counts(t, s.Beta)
	fenced := processStates(t, s.Alpha, "counter")
	if len(fenced) != 3 {
		t.Errorf("at the source there are %v, want three processes", fenced)
	}
	for process, state := range fenced {
		if state != "T" {
			t.Errorf("at the source %s is in state %s, not stopped", process, state)
		}
	}
	s.Refuses(t, errs.Refused, []string{"count", "alpha"}, "migrate", "count", "--to", "alpha") // there it would meet its old self
	counts(t, s.Beta)
}

// stoppedProcessStaysStopped has one of two sleepers stopped, by hand, when the tree is stopped and continued.
func stoppedProcessStaysStopped(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "pair", "--host", "alpha", "--", "sh", "-c", "sleep 7001 & sleep 7002 & wait")
	sleepers := func(m *cluster.Member) (states [2]string, first string) {
		for process, state := range processStates(t, m, "sleep") {
			pid, args, _ := strings.Cut(process, " ")
			switch args {
			case "sleep 7001":
				states[0], first = state, pid
			case "sleep 7002":
				states[1] = state
			}
		}
		return states, first
	}
	is := func(m *cluster.Member, want [2]string) {
		t.Helper()
		hosttest.Eventually(t, fmt.Sprintf("on %s the sleepers are %v", m.Name, want), func() bool {
			states, _ := sleepers(m)
			return states == want
		})
	}
	is(s.Alpha, [2]string{"S", "S"})
	_, first := sleepers(s.Alpha)
	hosttest.Run(t, s.Alpha.Host, "kill", "-STOP", first)
	is(s.Alpha, [2]string{"T", "S"})

	s.Do(t, "checkpoint", "pair", "--dir", "/var/tmp/image", "--final-state", "stopped")
	is(s.Alpha, [2]string{"T", "T"})
	s.Do(t, "continue", "pair")
	is(s.Alpha, [2]string{"T", "S"})
	s.Move(t, "pair", "beta")
	is(s.Beta, [2]string{"T", "S"})
	s.Move(t, "pair", "alpha", "--final-state", "stopped")
	is(s.Alpha, [2]string{"T", "T"})
	s.Move(t, "pair", "beta") // a stopped workload arrives stopped
	if state := s.Workload(t, "pair").Status.State; state != workload.Stopped {
		t.Errorf("its processes are stopped, and it is %s", state)
	}
	s.Move(t, "pair", "alpha")
	s.Do(t, "checkpoint", "pair", "--dir", "/var/tmp/image-of-stopped", "--final-state", "stopped")
	s.Do(t, "continue", "pair")
	is(s.Alpha, [2]string{"T", "S"})

	t.Log("a restore has its own final state, also if the service was stopped before its checkpoint")
	restore := func(flags ...string) {
		s.Do(t, "stop", "pair", "--signal", "KILL")
		s.Do(t, append([]string{"restore", "pair", "--host", "alpha", "--dir", "/var/tmp/image-of-stopped"}, flags...)...)
	}
	restore()
	is(s.Alpha, [2]string{"T", "S"})
	restore("--final-state", "stopped")
	is(s.Alpha, [2]string{"T", "T"})
	s.Do(t, "continue", "pair")
	is(s.Alpha, [2]string{"T", "S"})
	s.Do(t, "rm", "--force", "pair")
	hosttest.Run(t, s.Alpha.Host, "rm", "-r", "/var/tmp/image", "/var/tmp/image-of-stopped")
}
