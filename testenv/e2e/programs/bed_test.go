package programs

import (
	"context"
	"flag"
	"slices"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/rootfs"
)

// drover is where the program lies on every host.
const drover = fixture.Program

var olderSystemd = flag.Bool("older-systemd", false, "hosts with systemd have Debian 12's")

// program returns the path of drover, of a victim, or of a program in this package's folder.
func program(t testing.TB, name string) string {
	t.Helper()
	return hosttest.Build(t, packageOf(name))
}

func packageOf(program string) string {
	switch program {
	case "drover":
		return "./cmd/drover"
	case "httpd", "nameserver":
		return "./testenv/e2e/programs/" + program
	}
	return "./testenv/victims/" + program
}

// newCluster makes the fixture's default cluster with a client's host, and installs the programs on the workers.
func newCluster(t *testing.T, programs ...string) *fixture.Cluster {
	t.Helper()
	return newClusterOf(t, cluster.Options{}, programs...)
}

// newClusterOf is newCluster with options. The flags -older-systemd and -newer-docker add to them.
func newClusterOf(t *testing.T, o cluster.Options, programs ...string) *fixture.Cluster {
	t.Helper()
	if o.Systemd && *olderSystemd {
		o.With = append(slices.Clone(o.With), rootfs.OlderSystemd)
	}
	if slices.Contains(o.With, "docker") && *newerDocker {
		o.With = append(slices.Clone(o.With), rootfs.NewerDocker)
	}
	s := fixture.New(t, o)
	s.AddClient(t, "10.77.0.40/24")
	for _, name := range programs {
		s.Install(t, packageOf(name))
	}
	return s
}

// subtest is a test that shares its cluster with others. It removes its workloads and its files.
type subtest struct {
	name string
	run  func(*testing.T, *fixture.Cluster)
}

// inTurn runs the subtests, and checks that each leaves nothing on the hosts but what expected accepts. It stops at a
// failure, because the next subtest would fail on the remains.
func inTurn(t *testing.T, s *fixture.Cluster, subtests []subtest, expected ...func(line string) bool) {
	t.Helper()
	watch := &fixture.Cluster{Cluster: s.Cluster} // with its own snapshot, so that a subtest may call Remember too
	watch.Remember(t)
	for _, sub := range subtests {
		if !t.Run(sub.name, func(t *testing.T) {
			t.Cleanup(func() { // after the subtest's own
				if !t.Failed() {
					watch.NothingLeft(t, expected...)
				}
			})
			sub.run(t, s)
		}) {
			return
		}
	}
}

// on runs a script on a member's host.
func on(t testing.TB, m *cluster.Member, script string) string {
	t.Helper()
	return fixture.Sh(t, m.Host, script)
}

// soon waits until a shell's test holds on a member's host.
func soon(t testing.TB, m *cluster.Member, test string) {
	t.Helper()
	fixture.Until(t, "on "+m.Name+": "+test, func(ctx context.Context) error {
		_, err := m.Run(ctx, "sh", "-c", test)
		return err
	})
}

func powerOff(t *testing.T, m *cluster.Member) {
	t.Helper()
	fixture.Check(t, m.Kill(t.Context()))
}

func powerOn(t *testing.T, m *cluster.Member) {
	t.Helper()
	fixture.Check(t, m.PowerOn(t.Context()))
}

// failsProbation moves a workload and calls kill once it runs on the target. It must not have changed a file there, so
// that the source gets it back.
func failsProbation(t *testing.T, s *fixture.Cluster, name string, to *cluster.Member, kill func(), flags ...string) api.Migration {
	t.Helper()
	m, err := strikeInProbation(t, s, name, to, kill, flags...)
	if m.Phase != migration.RolledBack || m.Verdict != migration.Reclaim {
		t.Fatalf("the move of %s to %s ended as %s, %s: %+v: %v", name, to.Name, m.Phase, m.Verdict, m.Reasons, err)
	}
	return m
}

// crashesInProbation is failsProbation for a workload that cannot go back. It returns once the workload runs again on the
// target, and its source is listed as kept.
func crashesInProbation(t *testing.T, s *fixture.Cluster, name string, to *cluster.Member, kill func(), flags ...string) api.Migration {
	t.Helper()
	m, err := strikeInProbation(t, s, name, to, kill, flags...)
	if m.Phase != migration.Done || m.Crash.Code == "" {
		t.Fatalf("the move of %s to %s ended as %s, %s: %+v: %v", name, to.Name, m.Phase, m.Verdict, m.Reasons, err)
	}
	s.AwaitWorkload(t, name, name+" runs again on "+to.Name+", and its source is kept", func(w api.Workload) bool {
		kept := slices.ContainsFunc(w.Copies, func(c api.Copy) bool { return c.Host == m.Source && !c.KeptUntil.IsZero() })
		return kept && w.Owner == to.Name && w.Status.State == workload.Running && w.Status.Started.After(m.Crash.Since)
	})
	return m
}

// strikeInProbation moves a workload and calls kill once it runs on the target. It returns the command's error.
func strikeInProbation(t *testing.T, s *fixture.Cluster, name string, to *cluster.Member, kill func(), flags ...string) (api.Migration, error) {
	t.Helper()
	ctx, cancel := fixture.Context(t)
	defer cancel()
	killed := false
	m, err := s.Migrate(ctx, func(m api.Migration) {
		if m.Phase == migration.Released && !killed {
			killed = true
			kill()
		}
	}, name, to.Name, append([]string{"--probation", "1m"}, flags...)...)
	if err == nil || !killed {
		t.Fatalf("the move of %s to %s ended as %s, %s: %+v: %v", name, to.Name, m.Phase, m.Verdict, m.Reasons, err)
	}
	return m, err
}
