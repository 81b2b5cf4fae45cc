package resources

import (
	"path/filepath"
	"slices"
	"testing"

	"drover/testenv/release/kept"
	"drover/worker/records"
)

func TestWhatEveryReleaseHasSetAsideIsStillListed(t *testing.T) {
	kept.Each(t, "target", func(t *testing.T, dir string) {
		h := hostIn(t, filepath.Join(dir, "var/lib"))
		all, err := h.Asides.load()
		if err != nil {
			t.Fatal(err)
		}
		stored := h.Store.All()
		at := slices.IndexFunc(stored, func(r records.Record) bool { return r.Spec.Name == "diary" })
		if stored[0].Format == 0 && len(all) == 0 { // the first release has no list
			return
		}
		kept.SameAsFile(t, all, h.Asides.file)
		if at < 0 || len(all) != 1 || all[0].Volume != "/srv/diary" || all[0].Path != stored[at].Place.Volumes[0].SetAside {
			t.Errorf("the list is %+v, and the records are %+v", all, stored)
		}
	})
}

func TestTheDeparturesOfEveryReleaseOpenWhole(t *testing.T) {
	kept.Each(t, "set", func(t *testing.T, dir string) {
		h := hostIn(t, filepath.Join(dir, "var/lib"))
		err := h.changeDepartures(func(all []departure) ([]departure, error) {
			kept.SameAsJSON(t, all, h.departureList())
			return all, nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}
