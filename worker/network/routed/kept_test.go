package routed

import (
	"path/filepath"
	"testing"

	"drover/testenv/release/kept"
)

func TestTheRoutesOfEveryReleaseOpenWhole(t *testing.T) {
	kept.Each(t, "checkpoints", func(t *testing.T, dir string) {
		file := newViewStore(filepath.Join(dir, "var/lib/drover"), nil).file
		s := kept.JSON[stored](t, "", file)
		if s.Format != storedFormat || len(s.View.Networks) != 1 {
			t.Errorf("the routes are %+v", s)
		}
		kept.SameAsJSON(t, s, file)
	})
}
