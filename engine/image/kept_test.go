package image

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"drover/testenv/release/kept"
)

func TestWhatEveryReleaseHasHiddenFromCRIUOpensWhole(t *testing.T) {
	kept.Each(t, "hidden", func(t *testing.T, dir string) {
		images := filepath.Join(dir, "run/drover/images/crowd")
		carried, err1 := ReadCarried(images)
		stored, err2 := os.ReadFile(filepath.Join(images, CarriedImage))
		if err := errors.Join(err1, err2); err != nil || !bytes.Equal(carried.Encode(), stored) {
			t.Errorf("the connections were not read whole: %v", err)
		}
		if _, processes, err := CountClones(images); err != nil || processes != 24 {
			t.Errorf("there are %d forks: %v", processes, err)
		}
	})
}
