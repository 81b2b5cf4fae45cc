package upgrade

import (
	"regexp"
	"strings"
	"testing"

	"drover/internal/model/workload"
	"drover/testenv/internal/fixture"
)

func TestNewStateStaysAwayFromThePreviousReleaseAlsoUnderItsLeader(t *testing.T) {
	s := newSiteOf(t, previous, "alpha", regexp.MustCompile("^$"))
	s.upgrade(t, s.Alpha, s.gamma)
	run := func(name, statement string) {
		program := "import os, signal, socket\n" + statement + "\nprint('ready', flush=True)\nsignal.pause()"
		s.Do(t, "run", name, "--host", "alpha", "--", "python3", "-c", program)
		fixture.Await(t, s.Cluster, name+" is ready", fixture.LogsOf(name, 0), func(said string) bool { return strings.Contains(said, "ready\n") })
	}
	run("plain", "pass")
	s.Move(t, "plain", "beta")
	for name, statement := range map[string]string{
		"seen-by-the-doctor": `open("/proc/self/coredump_filter", "wb", 0).write(b"1")`,
		"seen-by-the-dump":   "os.seteuid(7); pair = socket.socketpair(); os.seteuid(0)",
	} {
		run(name, statement)
		said := fixture.Sh(t, s.Coordinators[0].Host, "! drover migrate "+name+" --to beta 2>&1")
		t.Log(said)
		if !strings.Contains(said, "needs drover 0.5.0") {
			t.Errorf("the move of %s does not say why it fails", name)
		}
		if w := s.AwaitState(t, name, workload.Running); w.Owner != "alpha" {
			t.Errorf("%s is on %s", name, w.Owner)
		}
		s.Move(t, name, "gamma")
	}
}
