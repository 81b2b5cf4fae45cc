package move_test

import (
	"testing"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// The tree runs meanwhile, and a restarted worker flushes again.
func TestTheSourceIsNeededUntilTheFilesAreOnTheDisk(t *testing.T) {
	p := newPair(t)
	written := make(chan struct{})
	p.world.Before("beta:sync", func() { <-written })
	p.upTo(migration.Released)
	unsynced := func(st workerapi.SessionState) bool { return st.Alive && st.Filling != nil && st.Filling.Unsynced }
	p.until(p.target, unsynced)
	p.restart("beta")
	p.until(p.target, unsynced)
	close(written)
	p.until(p.target, func(st workerapi.SessionState) bool { return st.Alive && st.Filling == nil })
}

func TestATreeWhoseFilesTheDisksDoNotTakeIsGivenBack(t *testing.T) {
	p := newPair(t)
	p.world.Fail("beta:sync", errBroken)
	p.upTo(migration.Released)
	p.until(p.target, func(st workerapi.SessionState) bool { return !st.Alive && st.ExitSignal != 0 })
	p.reclaimed()
}
