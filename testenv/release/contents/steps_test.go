package main

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"drover/testenv/release/kept"
)

// A coordinator that is upgraded replays its log, and must then have the record that the others have. The last state alone
// would not show a difference that a later entry overwrites.
func TestTheLogOfEveryReleaseGoesThroughTheSameStates(t *testing.T) {
	for _, archive := range []string{"coordinator", "snapshot", "rebuilt"} {
		t.Run(archive, func(t *testing.T) {
			kept.Each(t, archive, func(t *testing.T, dir string) {
				dir = filepath.Join(dir, "var/lib/drover-coordinator/record")
				state, index, err := newestSnapshot(dir)
				if err != nil {
					t.Fatal(err)
				}
				steps := kept.JSON[[]kept.Step](t, kept.Beside(t, "steps"), archive+".json")
				if len(steps) == 0 {
					t.Fatal("no states are kept")
				}
				for _, want := range steps {
					if err := replay(state, filepath.Join(dir, "raft.db"), index, want.Index); err != nil {
						t.Fatal(err)
					}
					index = max(index, want.Index)
					text, err := json.MarshalIndent(state, "", " ")
					if err != nil || kept.StepOf(want.Index, append(text, '\n')) != want {
						t.Fatalf("after entry %d the record is another one than the release's (%v); compare `contents record -until %[1]d DIR` of both", want.Index, err)
					}
				}
			})
		})
	}
}
