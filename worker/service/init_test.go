package service

import (
	"strings"
	"testing"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// underInit is a workload of a shell script that is not the tree's first process.
func underInit(name, script string) workload.Spec {
	return workload.Spec{Name: name, Kind: workload.Run, Init: true, Command: []string{"sh", "-c", script}}
}

func TestACommandUnderAnInitEndsAsIfItWereAlone(t *testing.T) {
	bed, sites := newSites(t, "alpha")
	alpha := sites[0]
	before := snapshotOf(t, bed)
	for _, c := range []struct {
		script       string
		stop         bool // by SIGTERM, else it ends by itself
		code, signal int
	}{
		{script: "exit 7", code: 7},
		{script: "exit 143", code: 143},
		{script: "kill -INT $$", signal: 2},
		{script: "while :; do sleep 1; done", stop: true, signal: 15},
		{script: "trap 'exit 5' TERM; echo ready; while :; do sleep 0.1; done", stop: true, code: 5},
	} {
		alpha.do(step{Do: "start", Epoch: 1, Spec: underInit("w", c.script)})
		what := step{Do: "await-exit", Name: "w"}
		if c.stop {
			if strings.Contains(c.script, "ready") {
				alpha.until("[ -s /var/lib/drover/workloads/w/output/stdout ]")
			}
			what = step{Do: "stop", Name: "w", Grace: time.Hour} // after which it would be killed
		}
		s := alpha.do(what).Status
		if s.State != workload.Exited || s.Signal != c.signal || (s.ExitCode == nil) != (c.signal != 0) || (s.ExitCode != nil && *s.ExitCode != c.code) {
			t.Errorf("%s: it ended as %+v, want code %d or signal %d", c.script, s, c.code, c.signal)
		}
		alpha.do(step{Do: "rm", Name: "w"})
	}
	for _, c := range []struct{ command, kind string }{{"nosuch", "not-found"}, {"/etc/passwd", "refused"}} {
		spec := underInit("w", "")
		spec.Command = []string{c.command}
		if o := alpha.try(step{Do: "start", Epoch: 1, Spec: spec}); o.Kind != c.kind || !strings.Contains(o.Error, c.command) {
			t.Errorf("%s was started under an init: %+v", c.command, o)
		}
	}
	nothingLeft(t, bed, before)
}

// The user of the tree is not root, and the target has not seen the init's program before.
func TestAnInitReapsOrphansBeforeAndAfterAMove(t *testing.T) {
	bed, sites := newSites(t, "alpha", "beta")
	alpha, beta := sites[0], sites[1]
	before := snapshotOf(t, bed)
	// A process that forgets its grandchildren.
	spec := underInit("orphans", "while :; do (sleep 0.01 & echo $!); sleep 0.01; done")
	spec.User = "33:33"
	gone := func(s site) { // the next ten orphans, zombies included
		t.Helper()
		s.until(`out=/var/lib/drover/workloads/orphans/output/stdout; was=$(wc -l <$out)
			while [ $(wc -l <$out) -lt $((was + 10)) ]; do sleep 0.1; done
			root=$(pgrep -o -x drover-init)
			for p in $(tail -n +$was $out | head -10); do while nsenter -t $root -p -m test -e /proc/$p; do sleep 0.1; done; done`)
		if n := s.do(step{Do: "get", Name: "orphans"}).Status.Processes; n > 10 {
			t.Errorf("the tree on %s has %d processes", s.Name, n)
		}
	}
	alpha.do(step{Do: "start", Epoch: 1, Spec: spec})
	gone(alpha)
	move(t, spec, alpha, beta, step{Epoch: 1, Migration: "m1", Final: migration.Dead})
	gone(beta)
	if s := beta.do(step{Do: "stop", Name: "orphans", Grace: time.Hour}).Status; s.State != workload.Exited || s.Signal != 15 {
		t.Errorf("stopped after the move as %+v", s)
	}
	beta.do(step{Do: "rm", Name: "orphans"})
	nothingLeft(t, bed, before)
}
