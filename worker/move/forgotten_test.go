package move_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"drover/internal/model/migration"
	"drover/worker/move/rules"
)

// The journal contains the environment of every workload that moved, so it must not keep them forever.
func TestAJournalForgetsOldMigrations(t *testing.T) {
	p := newPair(t)
	const moves = 140
	for i := range moves {
		req := p.request(migration.Source)
		req.Migration, req.Spec.Env = migration.ID(fmt.Sprintf("old-%d", i)), []string{fmt.Sprintf("SECRET=number %d.", i)}
		opened, err := rules.WriteOpen.Record(req.Migration, req)
		if err != nil {
			t.Fatal(err)
		}
		ended, err := rules.WriteEnded.Record(req.Migration, rules.Ruling{Verdict: migration.Abort, Epoch: at})
		if err != nil {
			t.Fatal(err)
		}
		if err := p.logs["alpha"].Append(opened); err != nil {
			t.Fatal(err)
		}
		if err := p.logs["alpha"].Append(ended); err != nil {
			t.Fatal(err)
		}
	}
	p.restart("alpha")
	text, err := os.ReadFile(filepath.Join(p.dirs["alpha"], "journal"))
	if err != nil {
		t.Fatal(err)
	}
	if n := bytes.Count(text, []byte("SECRET=")); n != 128 || bytes.Contains(text, []byte("number 0.")) {
		t.Errorf("of %d migrations the environments of %d are left", moves, n)
	}
}
