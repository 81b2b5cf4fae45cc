package manager

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"

	workerapi "drover/worker/api"
)

// A container may belong to a unit of systemd, as Quadlet's do: its monitor is the unit's main process. Package podman
// puts the monitor into the unit's cgroup on the target. Package supervisor deals with systemd.

// QuadletDir holds the administrator's Quadlet files.
const QuadletDir = "/etc/containers/systemd"

// UnitFile is one of the files that a container's unit is made of.
type UnitFile struct {
	Path    string      `json:"path"`
	Mode    fs.FileMode `json:"mode"`
	Content []byte      `json:"content"`
}

// MayCarry reports whether a target may write path as one of that unit's files.
func MayCarry(unit, path string) bool {
	dropIn := filepath.Dir(path) == "/etc/systemd/system/"+unit+".d" && !strings.Contains(filepath.Base(path), "-drover")
	return unit != "" && filepath.Clean(path) == path && (dropIn || strings.HasPrefix(path, QuadletDir+"/"))
}

var (
	unitCgroup    = regexp.MustCompile(`^((?:/[\w:.\\-]+\.slice)+/(\w[\w:.@\\-]*\.service))(?:/runtime)?$`)
	restartPolicy = regexp.MustCompile(`^(|always|unless-stopped|on-failure(:\d{1,9})?)$`)
)

// UnitOf returns the systemd service of a container whose monitor is in that cgroup, or the zero value. podman.service
// and podman-restart.service do not count: they start containers on behalf of others.
func UnitOf(group string) workerapi.ContainerUnit {
	m := unitCgroup.FindStringSubmatch(group)
	if m == nil || m[2] == "podman.service" || m[2] == "podman-restart.service" {
		return workerapi.ContainerUnit{}
	}
	return workerapi.ContainerUnit{Name: m[2], Cgroup: m[1]}
}

// FixUnit is the next step for a container whose unit cannot move with it.
const FixUnit = "start it by Quadlet, or with `podman run --detach --restart always`"
