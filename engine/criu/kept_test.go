package criu

import (
	"path/filepath"
	"testing"

	"drover/engine/image"
	"drover/internal/linux/sysv"
	"drover/testenv/release/kept"
)

func TestTheOwnImagesOfEveryReleaseOpenWhole(t *testing.T) {
	kept.Each(t, "extras", func(t *testing.T, dir string) {
		images := filepath.Join(dir, "var/tmp/checkpoints/holder")
		listOpensWhole[savedQueue](t, images, image.MessageQueues)
		listOpensWhole[sysv.Object](t, images, creatorsImage)
		listOpensWhole[terminal](t, images, terminalsImage)
		listOpensWhole[database](t, images, databasesImage)
		waits := kept.JSON[dumpedWaits](t, images, waitsImage)
		if waits.Version != waitsVersion || len(waits.Waits) != 1 {
			t.Errorf("the waits are %+v", waits)
		}
		kept.SameAsJSON(t, waits, filepath.Join(images, waitsImage))
	})
}

func listOpensWhole[T any](t *testing.T, images, name string) {
	t.Helper()
	list, err := loadList[T](images, name)
	if err != nil || len(list) != 1 {
		t.Errorf("%s has %+v: %v", name, list, err)
	}
	kept.SameAsJSON(t, list, filepath.Join(images, name))
}
