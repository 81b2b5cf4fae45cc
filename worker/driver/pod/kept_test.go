package pod

import (
	"testing"

	"drover/testenv/release/kept"
)

func TestThePodImagesOfEveryReleaseOpenWhole(t *testing.T) {
	kept.Each(t, "pod", func(t *testing.T, dir string) {
		file := kept.One(t, dir, "run/drover/images/*/"+podImage)
		saved := kept.JSON[podState](t, "", file)
		if kept.SameAsJSON(t, saved, file); len(saved.Log) == 0 {
			t.Error("the last lines of the container's log are missing")
		}
	})
}
