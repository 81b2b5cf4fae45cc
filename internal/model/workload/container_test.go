package workload

import "testing"

func TestAContainerIsNamedWithItsManager(t *testing.T) {
	for name, valid := range map[string]bool{
		"podman:db": true, "podman:my_db.1": true, "db": false, "podman:": false, "docker:db": true, "lxc:db": false, "podman:--all": false, "podman:a/b": false,
	} {
		s := Spec{Name: "db", Kind: Adopt, FindVolumes: true, Find: Find{Container: name}}
		if err := s.Validate(); (err == nil) != valid {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOnlyNamedVolumesAreFoundForAContainer(t *testing.T) {
	const named = "/var/lib/containers/storage/volumes/data/_data"
	s := Spec{Name: "db", Kind: Adopt, FindVolumes: true, Find: Find{Container: "podman:db"}}
	for dir, valid := range map[string]bool{named: true, "/var/lib/mysql": false, "/etc": false, "/a/../b/c/_data": false} {
		if err := s.WithFound([]string{dir}).CheckFound(); (err == nil) != valid {
			t.Errorf("%s: %v", dir, err)
		}
	}
	if s.Find = (Find{Pid: 7}); s.WithFound([]string{named}).CheckFound() == nil {
		t.Error("a named volume was found for a tree that is no container")
	}
}
