package kube

import (
	"slices"
	"strings"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/internal/fixture"
)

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
