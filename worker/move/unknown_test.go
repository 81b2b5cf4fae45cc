package move_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"drover/internal/model/migration"
	"drover/testenv/fakehost"
)

// loseJournal restarts the source's worker without its journal.
func (p *pair) loseJournal() {
	p.t.Helper()
	path := filepath.Join(p.dirs["alpha"], "journal")
	if err := os.Rename(path, path+".damaged"); err != nil {
		p.t.Fatal(err)
	}
	p.restart("alpha")
	p.recoveryNote(p.source)
}

// Opening the source failed, and so did returning its tree.
func TestATreeThatNobodyKnowsToBeLentIsGivenBack(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		t.Run(fmt.Sprintf("the worker restarts: %t", restarts), func(t *testing.T) {
			p := newPair(t)
			p.world.Fail("alpha:forget", errBroken)
			if _, err := p.source.Open(t.Context(), p.request(migration.Source)); err == nil { // the target has not been opened: it takes no pages
				t.Fatal("it was opened")
			}
			p.world.Fail("alpha:forget", nil)
			if restarts {
				p.restart("alpha")
			}
			p.recoveryNote(p.source)
			p.abort()
			p.livesOnlyOn("alpha")
			p.nothingIsClaimed()
		})
	}
}

// The target may have been released.
func TestAFrozenTreeWithoutAJournalWaitsForItsVerdict(t *testing.T) {
	for _, verdict := range []migration.Verdict{migration.Abort, migration.Commit} {
		t.Run(string(verdict), func(t *testing.T) {
			p := newPair(t)
			p.upTo(migration.Held)
			p.loseJournal()
			for range 2 { // from then on the journal knows what was found
				if p.tree.State() == fakehost.Running {
					t.Fatal("it runs without a verdict")
				}
				p.restart("alpha")
				p.recoveryNote(p.source)
			}
			p.carryOut(verdict)
		})
	}
}
