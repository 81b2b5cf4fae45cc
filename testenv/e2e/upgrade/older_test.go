package upgrade

import (
	"strconv"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/protocol"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/release"
)

func TestEveryKindOutlivesAnUpgradeFrom010(t *testing.T) { upgradeFromOlder(t, v010) }
func TestEveryKindOutlivesAnUpgradeFrom020(t *testing.T) { upgradeFromOlder(t, v020) }
func TestEveryKindOutlivesAnUpgradeFrom030(t *testing.T) { upgradeFromOlder(t, v030) }

// upgradeFromOlder replaces the daemons of a release that the present one refuses. The services run on meanwhile, and
// afterwards restart, move and recover from what that release has stored.
func upgradeFromOlder(t *testing.T, index int) {
	s := newSite(t, release.Commits[index], "alpha")
	holdOutput := func(on bool) {
		for _, v := range s.services {
			if v.holdsOutput {
				s.Do(t, "protect", v.name, "--hold-output="+strconv.FormatBool(on))
			}
		}
	}
	holdOutput(false) // as the changelog says: no points are taken meanwhile
	s.upgrade(t, s.Coordinators[0])
	s.awaitLevel(t, protocol.Previous)
	named := "host alpha runs drover " + protocol.EarlierReleases[index].Number
	s.each(t, "be refused", func(t *testing.T, v *service) {
		s.Refuses(t, errs.Unavailable, []string{named}, "migrate", v.members[0], "--to", "beta")
	})

	s.upgrade(t, s.Alpha, s.Beta, s.gamma)
	s.awaitLevel(t, protocol.Current)
	if index == v010 {
		s.each(t, "detect volumes", func(t *testing.T, v *service) { s.Do(t, "update", v.name, "--no-find-volumes=false") })
	}
	s.each(t, "restart", s.restart) // for new keepers
	holdOutput(true)
	s.each(t, "move", s.move)
	s.finishUpgrade(t)
	s.lose(t, s.Beta)
}

func TestALeaderOfAnOlderReleaseIsNamed(t *testing.T) {
	old, err := release.Build(t.Context(), release.Commits[v030], release.Drover)
	fixture.Check(t, err)
	s := fixture.New(t, cluster.Options{Drover: old})
	const named = "coordinator ceres runs drover 0.3.0"
	operator := s.Coordinators[0].Host
	fixture.Check(t, operator.Install(present.drover, present.path()))
	if said := fixture.Try(t, operator, present.path(), "list"); !said.Is(errs.Refused) || !strings.Contains(said.Complaint, named) {
		t.Errorf("a command says %s", said)
	}

	fixture.Check(t, s.Alpha.Daemon.Stop(t.Context()))
	fixture.Check(t, s.Alpha.Install(present.drover, fixture.Program))
	fixture.Check(t, s.Alpha.Restart(t.Context()))
	hosttest.Eventually(t, "the worker's log names the leader", func() bool { return strings.Contains(s.Alpha.Daemon.Log(), named) })
}
