package kube

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/worker/session/rules"
)

// halt makes the next session of a role on a node stand still before an op. reached waits for that, and returns what lets
// it go on.
func halt(t *testing.T, on *cluster.Member, role migration.Role, op rules.Op) (reached func() (letGo func())) {
	t.Helper()
	path := filepath.Join(on.Path("/run/drover-halts"), string(role)+"."+op.String())
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), unix.Mkfifo(path, 0o600)); err != nil {
		t.Fatal(err)
	}
	pipe, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { pipe.Close(); os.Remove(path) })
	return func() func() {
		t.Helper()
		_ = pipe.SetReadDeadline(time.Now().Add(hosttest.Patience))
		if _, err := pipe.Read(make([]byte, 1)); err != nil {
			t.Fatalf("no %s on %s has come to %s: %v", role, on.Name, op, err)
		}
		return func() { pipe.Close() }
	}
}

// background starts a script, and returns what waits for it.
func (s *stage) background(t *testing.T, script string) (wait func() (string, error)) {
	var said strings.Builder
	cmd := s.lab.Control.Command(t.Context(), "bash", "-ec", "export HOME=/root; "+script)
	if cmd.Stdout, cmd.Stderr = &said, &said; cmd.Start() != nil {
		t.Fatal("cannot start", script)
	}
	return func() (string, error) {
		err := cmd.Wait()
		return said.String(), err
	}
}

// abort rolls back the migration that is under way. The command waits for the rollback, so it runs in the background.
func (s *stage) abort(t *testing.T) {
	t.Helper()
	all := fixture.Read(t, s.Cluster, fixture.Of((*client.Client).Migrations, ""))
	i := slices.IndexFunc(all, func(m api.Migration) bool { return !m.Phase.Final() })
	if i < 0 {
		t.Fatal("no migration is under way")
	}
	s.sh(t, "drover abort "+string(all[i].ID)+" >/dev/null 2>&1 &")
	s.AwaitMigration(t, all[i].ID, "it is aborted", func(m api.Migration) bool { return m.Verdict == migration.Abort })
}
