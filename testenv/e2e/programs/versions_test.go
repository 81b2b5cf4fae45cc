package programs

import (
	"bytes"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/reason"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/rootfs"
)

func TestHostsUpgradeCRIUOneAtATime(t *testing.T) {
	s := newStageOf(t, cluster.Options{WithOn: map[string][]string{"beta": {rootfs.NewerCRIU}}})
	s.do(t, "run", "idle", "--host", "alpha", "--", "sleep", "100000")
	s.do(t, "protect", "idle", "--every", "1h")
	s.do(t, "stop", "idle")
	s.do(t, "recover", "idle", "--to", "beta") // a point of the older version
	s.do(t, "unprotect", "idle")

	s.do(t, "run", "mover", "--host", "alpha", "--", "sleep", "100000")
	s.move(t, "mover", "beta")

	// Nothing goes from the newer version to the older one.
	s.refuses(t, errs.Refused, []string{"4.3.0", "4.2.1"}, "migrate", "mover", "--to", "alpha")
	s.refuses(t, errs.Refused, []string{"4.3.0", "4.2.1"}, "protect", "mover", "--every", "1h")
	const dir = "/var/tmp/idle"
	s.do(t, "checkpoint", "idle", "--dir", dir, "--final-state", "dead")
	hosttest.Run(t, s.alpha.Host, "mkdir", "-m", "700", dir)
	archive, err := s.beta.Command(t.Context(), "tar", "-C", dir, "-c", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	unpack := s.alpha.Command(t.Context(), "tar", "-C", dir, "-x")
	unpack.Stdin = bytes.NewReader(archive)
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	s.refuses(t, errs.Refused, []string{"4.3.0", "4.2.1"}, "restore", "idle", "--dir", dir, "--host", "alpha")

	// The worker keeps running through the upgrade, and so does a workload.
	s.do(t, "run", "stayer", "--host", "alpha", "--", "sleep", "100000")
	if err := s.alpha.UpgradeCRIU(t.Context()); err != nil {
		t.Fatal(err)
	}
	hosttest.Eventually(t, "alpha reports its new version", func() bool { return !strings.Contains(s.do(t, "hosts"), "4.2.1") })
	s.do(t, "restore", "idle", "--dir", dir, "--host", "alpha")
	s.move(t, "mover", "alpha")
	s.do(t, "protect", "stayer", "--every", "1h")
	s.do(t, "drill", "stayer")
	if said := s.ask(t, "health", "--json").out; strings.Contains(said, reason.EngineUntested) {
		t.Errorf("a tested version is a problem: %s", said)
	}
}
