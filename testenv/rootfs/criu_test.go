package rootfs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drover/internal/errs"
)

// layerWith returns a layer in which dpkg has installed that version of criu.
func layerWith(t *testing.T, version string) string {
	t.Helper()
	layer := t.TempDir()
	dir := filepath.Join(layer, "var/lib/dpkg")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	status := "Package: criu-ns\nVersion: 4.3-9\n\nPackage: criu\nStatus: install ok installed\nVersion: " + version + "\nDepends: libc6\n"
	if err := os.WriteFile(filepath.Join(dir, "status"), []byte(status), 0o644); err != nil {
		t.Fatal(err)
	}
	return layer
}

func TestTheLayerOfTheNewerCRIUIsRefusedWithAnyOtherVersion(t *testing.T) {
	for version, good := range map[string]bool{
		"4.3-1~exp2": true, "4.3-1": true, "4.3.1-2+b1": true, "4.2.1-1": false, "4.4-1": false, "4.30-1": false, "14.3-1": false,
	} {
		err := checkNewerCRIU([]string{layerWith(t, version), layerWith(t, "4.3-1")})
		if (err == nil) != good || (!good && (!strings.Contains(err.Error(), version) || errs.NextOf(err) == "")) {
			t.Errorf("%s: %v, next %q", version, err, errs.NextOf(err))
		}
	}
}

func TestTheLayerOfTheNewerCRIUMayBeEmptyIfTheRootHasThatVersion(t *testing.T) {
	if err := checkNewerCRIU([]string{t.TempDir(), layerWith(t, "4.3-1")}); err != nil {
		t.Error(err)
	}
}
