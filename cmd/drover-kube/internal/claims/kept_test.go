package claims

import (
	"os"
	"path/filepath"
	"testing"

	"encoding/json"

	"drover/testenv/release/kept"
)

func TestTheNotesOfEveryReleaseAreReadWhole(t *testing.T) {
	kept.Each(t, "claim", func(t *testing.T, dir string) {
		f, err := os.Open(filepath.Join(dir, "claims.json"))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		seen := map[State]bool{}
		for states := json.NewDecoder(f); states.More(); {
			var c Claim
			if err := states.Decode(&c); err != nil {
				t.Fatal(err)
			}
			if StateOf(&c) == "" {
				continue
			}
			seen[StateOf(&c)] = true
			if again, err := json.Marshal(NoteOf(&c)); err != nil || string(again) != c.Annotations[noteName] {
				t.Errorf("%s is read as %s: %v", c.Annotations[noteName], again, err)
			}
		}
		if !seen[Empty] || !seen[Filling] || !seen[Current] {
			t.Errorf("the claims were only %v", seen)
		}
	})
}
