package upgrade

import (
	"slices"
	"strings"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/protocol"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
	"drover/testenv/release"
)

// Here the services' first host is upgraded under them, and they move with the old release's keepers and records.
func TestEveryKindOutlivesAnUpgradeOfCoordinatorsFirst(t *testing.T) {
	s := newSite(t, previous, "alpha")
	s.upgrade(t, s.Coordinators[0], s.Alpha)
	s.each(t, "move to the old release", s.move)
	s.upgrade(t, s.gamma)
	s.each(t, "move to the new release", s.move)
	s.upgrade(t, s.Beta)
	s.finishUpgrade(t)
	s.each(t, "move", s.move)
	s.each(t, "restart", s.restart)
	s.lose(t, s.Beta)
}

// Here the old release has restored the services when their host is upgraded, and they restart from its records.
func TestEveryKindOutlivesAnUpgradeOfWorkersFirst(t *testing.T) {
	s := newSite(t, previous, "beta")
	s.upgrade(t, s.gamma, s.Alpha)
	s.each(t, "move to the new release", s.move)
	s.each(t, "move to the old release", s.move)
	s.upgrade(t, s.Beta, s.Coordinators[0])
	s.finishUpgrade(t)
	s.each(t, "restart", s.restart)
	s.each(t, "move", s.move)
	s.lose(t, s.Alpha)
}

func TestAUnitWithLocalFilesMovesOnlyToAnUpgradedHost(t *testing.T) {
	old, err := release.Build(t.Context(), previous, release.Drover)
	fixture.Check(t, err)
	s := &site{Cluster: fixture.New(t, cluster.Options{Drover: old, Systemd: true})}
	fixture.Sh(t, s.Alpha.Host, `cp /usr/bin/sleep /usr/local/bin/nap
		printf '[Service]\nExecStart=/usr/local/bin/nap 100000\n' >/etc/systemd/system/nap.service; systemctl start nap`)
	s.Do(t, "adopt", "nap", "--unit", "nap", "--host", "alpha")
	s.upgrade(t, s.Coordinators[0], s.Alpha)
	if said := s.Ask(t, "migrate", "nap", "--to", "beta"); said.Code == 0 || !strings.Contains(said.String(), "/usr/local/bin/nap would stay behind") {
		t.Fatalf("a move to the old release says %s", said)
	}
	fixture.Sh(t, s.Alpha.Host, "systemctl is-active nap")

	s.upgrade(t, s.Beta)
	s.Move(t, "nap", "beta")
	fixture.Sh(t, s.Beta.Host, "systemctl restart nap; cmp /usr/bin/sleep /usr/local/bin/nap")
}

// other returns the one of alpha and beta on which a service does not run.
func (s *site) other(v *service) *cluster.Member {
	if v.on == s.Alpha {
		return s.Beta
	}
	return s.Alpha
}

// migrate asks for a service's move to the other host.
func (s *site) migrate(t *testing.T, v *service) fixture.Answer {
	t.Helper()
	to := s.other(v)
	said := s.Ask(t, "migrate", v.members[0], "--to", to.Name, "--policy", "must-move", "--downtime", "10s", "--probation", "100ms")
	if said.Code == 0 {
		v.on = to
	}
	return said
}

// move moves a service, and tries to start it on the host that it has left.
func (s *site) move(t *testing.T, v *service) {
	if said := s.migrate(t, v); said.Code != 0 {
		t.Fatal(said)
	}
	v.tryStart(t, s.other(v))
}

// tryStart asks a former host's systemd or container manager to start a service. The command may fail or do nothing.
func (v *service) tryStart(t *testing.T, on *cluster.Member) {
	t.Helper()
	fixture.Try(t, on.Host, "sh", "-ec", v.fill(v.again))
}

// finishUpgrade waits until the cluster has the present level and is healthy. The hosts that the services have left
// meanwhile must not start them.
func (s *site) finishUpgrade(t *testing.T) {
	t.Helper()
	s.awaitLevel(t, protocol.Current)
	if !t.Failed() {
		s.VouchForRecoveryKey(t)
		fixture.Await(t, s.Cluster, "health is ok", (*client.Client).Health, func(h api.Health) bool { return len(h.Checks) == 0 })
	}
	s.each(t, "start on the former host", func(t *testing.T, v *service) { v.tryStart(t, s.other(v)) })
}

func (s *site) awaitLevel(t *testing.T, level int) {
	t.Helper()
	fixture.Await(t, s.Cluster, "the level rises", (*client.Client).Cluster, func(c api.ClusterStatus) bool { return c.Format == level })
}

// restart restarts a service or a whole set, which keeps only its files.
func (s *site) restart(t *testing.T, v *service) {
	if v.cannotRestart {
		s.Refuses(t, errs.Refused, []string{v.name}, "restart", v.name)
		return
	}
	name := v.name
	if len(v.members) > 1 {
		name = "set/" + s.Workload(t, v.members[0]).Labels["drover/set"]
	}
	s.Do(t, "restart", name)
	v.counts.memory = 0
	s.connect(t, v)
}

// lose cuts the power of the services' host, recovers the protected ones, and boots the host again.
func (s *site) lose(t *testing.T, m *cluster.Member) {
	t.Helper()
	if s.services = slices.DeleteFunc(s.services, func(v *service) bool { return v.pointTime.IsZero() }); len(s.services) == 0 {
		return
	}
	fixture.Check(t, m.Kill(t.Context()))
	s.AwaitSilent(t, m.Name)
	s.each(t, "recover", s.recoverOnGamma)
	fixture.Check(t, m.PowerOn(t.Context()))
	s.AwaitUp(t, m.Name)
	s.each(t, "boot the former host", func(t *testing.T, v *service) { v.tryStart(t, m) })
}

// recoverOnGamma recovers a service from the point that the old release has taken and stored. A service with held output
// takes its newest point instead, and must keep its connection and all that it has answered.
func (s *site) recoverOnGamma(t *testing.T, v *service) {
	args := []string{"recover", v.members[0], "--off", v.on.Name, "--reason", "its power is cut"}
	if v.on = s.gamma; v.holdsOutput {
		s.Do(t, args...)
		return
	}
	s.Do(t, append(args, "--point", v.pointTime.Format(time.RFC3339Nano))...)
	v.counts = v.pointCounts
	s.connect(t, v)
}
