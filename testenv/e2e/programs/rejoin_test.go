package programs

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

func TestARemovedHostJoinsAgainWhileItsWorkerRuns(t *testing.T) {
	s := newStageOf(t, cluster.Options{Systemd: true})
	s.do(t, "host", "rm", "beta")
	var token api.Token
	if err := s.JSON(t.Context(), &token, "token", "new"); err != nil {
		t.Fatal(err)
	}
	if said := on(t, s.beta, drover+" join --token "+token.Token); !strings.Contains(said, "joined as worker beta") {
		t.Fatalf("join says: %s", said)
	}
	hosttest.Eventually(t, "beta is up", func() bool {
		var hosts []api.Host
		return s.JSON(t.Context(), &hosts, "hosts") == nil && len(hosts) == 2 && hosts[1].State == "up"
	})
	s.do(t, "run", "idle", "--host", "beta", "--", "sleep", "100000")
}
