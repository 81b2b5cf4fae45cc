package records

import (
	"path/filepath"
	"testing"

	"drover/testenv/release/kept"
)

func TestTheWorkloadRecordsOfEveryReleaseOpenWhole(t *testing.T) {
	for _, host := range []string{"source", "target", "service", "pod"} {
		t.Run(host, func(t *testing.T) {
			kept.Each(t, host, func(t *testing.T, dir string) {
				s := &Store{dir: filepath.Join(dir, "var/lib/drover")}
				all, err := s.load()
				if err != nil {
					t.Fatal(err)
				}
				files, err := filepath.Glob(s.file("*"))
				if err != nil || len(files) == 0 || len(files) != len(all) {
					t.Errorf("%d records in %d files: %v", len(all), len(files), err)
				}
				for _, r := range all {
					kept.SameAsFile(t, r, s.file(r.Spec.Name))
				}
			})
		})
	}
}

func TestTheServicesOfEveryReleaseStayAdopted(t *testing.T) {
	kept.Each(t, "service", func(t *testing.T, dir string) {
		all, err := (&Store{dir: filepath.Join(dir, "var/lib/drover")}).load()
		if err != nil || len(all) != 1 || all[0].Service.Name != "still.service" {
			t.Errorf("the records are %+v: %v", all, err)
		}
	})
}
