package pods

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	core "k8s.io/api/core/v1"

	"drover/testenv/release/kept"
)

func TestTheAnnotationsOfEveryReleaseAreReadWhole(t *testing.T) {
	for _, archive := range []string{"pod", "claim"} {
		t.Run(archive, func(t *testing.T) { kept.Each(t, archive, readsAnnotationsWhole) })
	}
}

func readsAnnotationsWhole(t *testing.T, dir string) {
	f, err := os.Open(filepath.Join(dir, "pods.json"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	readers := map[string]func(*core.Pod, string) string{MoveNote: again[Move], ArrivalNote: again[Arrival], OutcomeNote: again[Outcome]}
	seen := map[string]bool{}
	for states := json.NewDecoder(f); states.More(); {
		var p core.Pod
		if err := states.Decode(&p); err != nil {
			t.Fatal(err)
		}
		for note, text := range p.Annotations {
			if read := readers[note]; read != nil {
				if seen[note] = true; read(&p, note) != text {
					t.Errorf("%s is read as %s", text, read(&p, note))
				}
			}
		}
	}
	if len(seen) != len(readers) {
		t.Errorf("the pods had only %v", seen)
	}
}

// again reads an annotation and writes it again.
func again[T any](p *core.Pod, note string) string { return Text(Read[T](p, note)) }
