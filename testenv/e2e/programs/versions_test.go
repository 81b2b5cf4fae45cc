package programs

import (
	"bytes"
	"context"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/rootfs"
)

func TestHostsUpgradeCRIUOneAtATime(t *testing.T) {
	s := newClusterOf(t, cluster.Options{WithOn: map[string][]string{"beta": {rootfs.NewerCRIU}}})
	s.Do(t, "run", "idle", "--host", "alpha", "--", "sleep", "100000")
	s.Do(t, "protect", "idle", "--every", "1h")
	s.Do(t, "stop", "idle")
	s.Do(t, "recover", "idle", "--to", "beta") // a point of the older version
	s.Do(t, "unprotect", "idle")

	const talker = `import socket, time
l = socket.create_server(("127.0.0.1", 7000)); a = socket.create_connection(l.getsockname()); b, _ = l.accept()
while True: a.send(b"x"); b.recv(1); time.sleep(0.1)`
	s.Do(t, "run", "mover", "--host", "alpha", "--", "python3", "-c", talker)
	s.Move(t, "mover", "beta")

	// Nothing goes from the newer version to the older one.
	s.Refuses(t, errs.Refused, []string{"4.3.0", "4.2.1"}, "migrate", "mover", "--to", "alpha")
	s.Refuses(t, errs.Refused, []string{"4.3.0", "4.2.1"}, "protect", "mover", "--every", "1h")
	const dir = "/var/tmp/idle"
	s.Do(t, "checkpoint", "idle", "--dir", dir, "--final-state", "dead")
	hosttest.Run(t, s.Alpha.Host, "mkdir", "-m", "700", dir)
	archive, err := s.Beta.Command(t.Context(), "tar", "-C", dir, "-c", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	unpack := s.Alpha.Command(t.Context(), "tar", "-C", dir, "-x")
	unpack.Stdin = bytes.NewReader(archive)
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	s.Refuses(t, errs.Refused, []string{"4.3.0", "4.2.1"}, "restore", "idle", "--dir", dir, "--host", "alpha")

	// The worker keeps running through the upgrade, and so does a workload.
	s.Do(t, "run", "stayer", "--host", "alpha", "--", "sleep", "100000")
	fixture.Check(t, s.Alpha.UpgradeCRIU(t.Context()))
	newer := s.Host(t, "beta").Facts.Engine.Version
	s.AwaitHost(t, "alpha", "alpha reports its new version", func(h api.Host) bool { return h.Facts.Engine.Version == newer })
	s.Do(t, "restore", "idle", "--dir", dir, "--host", "alpha")
	s.Move(t, "mover", "alpha")
	s.Move(t, "mover", "beta")
	for _, m := range s.Workers { // one that stayed would block the connection when the service returns
		fixture.Until(t, m.Name+" has no network lock", func(ctx context.Context) error {
			return m.Command(ctx, "sh", "-c", "! nft list tables | grep CRIU-").Run()
		})
	}
	s.Do(t, "protect", "stayer", "--every", "1h")
	s.Do(t, "drill", "stayer")
	if found := fixture.Problems(s.Health(t), reason.EngineUntested, ""); len(found) > 0 {
		t.Errorf("a tested version is a problem: %+v", found)
	}
}
