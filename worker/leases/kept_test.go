package leases

import (
	"path/filepath"
	"testing"

	"drover/testenv/release/kept"
)

func TestTheLeasesOfEveryReleaseOpenWhole(t *testing.T) {
	kept.Each(t, "extras", func(t *testing.T, dir string) {
		s := store(filepath.Join(dir, "run/drover/leases"))
		all, err := s.load()
		if err != nil || all["leased"].ID == 0 {
			t.Errorf("the leases are %+v: %v", all, err)
		}
		kept.SameAsJSON(t, all["leased"], s.file("leased"))
	})
}
