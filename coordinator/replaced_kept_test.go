package coordinator

import (
	"path/filepath"
	"testing"

	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/generation"
	"drover/testenv/release/kept"
)

func TestWhatTheRebuildOfEveryReleaseHasFencedStaysFenced(t *testing.T) {
	kept.Each(t, "replaced", func(t *testing.T, dir string) {
		cfg := Config{Name: "pallas", DataDir: filepath.Join(dir, "var/lib/drover-coordinator")}
		if err := cfg.notReplaced(); errs.KindOf(err) != errs.Refused {
			t.Errorf("the replaced coordinator may start: %v", err)
		}
		gate, err := generation.Open(filepath.Join(dir, "var/lib/drover/generation"))
		if err != nil {
			t.Fatal(err)
		}
		rebuilt := kept.JSON[record.State](t, kept.Beside(t, "rebuilt"), "record.json").Rebuilt
		if rebuilt == nil || gate.Newest() != rebuilt.Generation || gate.Raise(t.Context(), 0) == nil {
			t.Errorf("the worker obeys generation %d after the rebuild %+v", gate.Newest(), rebuilt)
		}
	})
}
