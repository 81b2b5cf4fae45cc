package workload

import (
	"slices"
	"testing"
)

func TestVolumesAreFoundOnlyInProgramsDirectories(t *testing.T) {
	s := Spec{Name: "db", Kind: Run, Command: []string{"x"}, FindVolumes: true, Volumes: []Volume{{Host: "/a", Inside: "/b"}}}
	for dir, want := range map[string]bool{
		"/var/lib/mysql": true, "/var/lib/postgresql/17/main": true, "/run/lock/apache2": true, "/srv/shop": true,
		"": false, "/etc": false, "/var/lib": false, "/var/lib/": false, "/run/lock": false, "/run/systemd/x": false, "/srv/../etc": false,
		"/var/lib/drover": false, "/var/lib/drover-coordinator/record": false, "/srv/db.drover-set-aside": false, "srv/x": false,
	} {
		if err := s.WithFound([]string{dir}).Validate(); (err == nil) != want {
			t.Errorf("%q: %v", dir, err)
		}
	}
	if again := s.WithFound([]string{"/srv/a"}).WithFound(nil); !slices.Equal(again.Volumes, s.Volumes) {
		t.Errorf("without those that were found it has %v", again.Volumes)
	}
	if s.FindVolumes = false; s.WithFound([]string{"/srv/a"}).Validate() == nil {
		t.Error("a volume was found for a workload that has not asked for it")
	}
}
