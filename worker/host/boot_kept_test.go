package host

import (
	"path/filepath"
	"testing"

	"drover/testenv/release/kept"
)

func TestTheNotesOfEveryReleaseOpenWhole(t *testing.T) {
	kept.Each(t, "extras", func(t *testing.T, dir string) {
		file := filepath.Join(dir, "run/drover/boot.json")
		kept.SameAsJSON(t, kept.JSON[note](t, "", file), file)
	})
}
