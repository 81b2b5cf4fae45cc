package volumes

import (
	"path"
	"slices"

	"drover/internal/model/workload"
)

// IsSystem reports whether dir holds files of the host or of many programs. Nobody must be advised to move it as a
// volume.
func IsSystem(dir string) bool {
	others := []string{"/boot", "/media", "/var/backups", "/var/local", "/var/opt", "/usr/local"}
	return isGeneral(dir) || slices.Contains(others, dir) || path.Dir(dir) == "/usr/local" || path.Dir(dir) == "/run/user" ||
		slices.Contains(conventional, path.Dir(dir)) && workload.ProgramDir(dir) == ""
}

// OwnDir proposes a directory for the files that a workload keeps in the system directory dir.
func OwnDir(dir, name string) string {
	if own := path.Join(dir, name); workload.ProgramDir(own) == own {
		return own
	}
	if own := "/var/lib/" + name; workload.ProgramDir(own) == own {
		return own
	}
	return "/srv/" + name + "-files" // its name is a general one, such as log
}
