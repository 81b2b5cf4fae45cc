package move_test

import (
	"testing"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

func TestAnExitStatusThatAKeeperTellsLateStillCounts(t *testing.T) {
	p := newPair(t)
	p.upTo(migration.Released)
	p.world.Fail("beta:status", errBroken)
	p.beta.Copy(name).Kill(9)
	p.until(p.target, func(st workerapi.SessionState) bool { return !st.Alive })
	if st := p.state(p.target); st.ExitCode != nil || st.ExitSignal != 0 {
		t.Fatalf("its end is known already: %+v", st)
	}
	p.world.Fail("beta:status", nil)
	p.until(p.target, func(st workerapi.SessionState) bool { return st.ExitSignal == 9 })
	p.reclaimed()
}
