package programs

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/testenv/internal/fixture"
)

func TestARemovedHostJoinsAgainWhileItsWorkerRuns(t *testing.T) {
	s := unitCluster(t)
	s.Do(t, "decide", "beta", "--stay-all")
	s.Do(t, "rm", "host/beta")
	token := fixture.Decode[api.Token](t, s, "token", "new")
	if said := on(t, s.Beta, drover+" join --token "+token.Token); !strings.Contains(said, "joined as worker beta") {
		t.Fatalf("join says: %s", said)
	}
	s.AwaitUp(t, "beta")
	s.Do(t, "run", "idle", "--host", "beta", "--", "sleep", "100000")
}
