package attached

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"drover/testenv/release/kept"
)

func TestTheStartFilesAndJobsOfEveryReleaseOpenWhole(t *testing.T) {
	kept.Each(t, "extras", func(t *testing.T, dir string) {
		file := filepath.Join(dir, "var/lib/drover/workloads/tended", stateFile)
		kept.SameAsJSON(t, kept.JSON[*state](t, "", file), file)

		stored := kept.JSON[struct{ Attached json.RawMessage }](t, dir, "var/tmp/checkpoints/tended/drover-manifest.json").Attached
		b, err := parseBundle(stored)
		if err != nil || len(b.Jobs) != 1 || len(b.Files.Roots) == 0 {
			t.Errorf("the checkpoint has %+v: %v", b, err)
		}
		file = filepath.Join(dir, "bundle.json")
		if err := os.WriteFile(file, stored, 0o600); err != nil {
			t.Fatal(err)
		}
		kept.SameAsJSON(t, b, file)
	})
}
