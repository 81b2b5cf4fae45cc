package container

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/internal/tree/cgroup"
)

// A container may belong to a unit of systemd, as Quadlet's do: its monitor is the unit's main process. This package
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

// unitOf returns the unit of a monitor that is in that cgroup, the zero value for none. podman's own units start the
// containers of others.
func unitOf(group string) workerapi.ContainerUnit {
	m := unitCgroup.FindStringSubmatch(group)
	if m == nil || m[2] == "podman.service" || m[2] == "podman-restart.service" {
		return workerapi.ContainerUnit{}
	}
	return workerapi.ContainerUnit{Name: m[2], Cgroup: m[1]}
}

// Check refuses records that a target must not act on.
func (r Records) Check(c Container) error {
	if !restartPolicy.MatchString(r.Restart) {
		return errs.New(errs.Invalid, "the container's records have the restart policy %q", r.Restart)
	}
	for name := range r.Secrets {
		if !isSecretName(name) {
			return errs.New(errs.Invalid, "the container's records have the secret %q", name)
		}
	}
	for _, f := range r.HostFiles {
		if !isHostPath(f.Path) || c.Manager == "" {
			return errs.New(errs.Invalid, "the container's records have the file %q", f.Path)
		}
	}
	for _, f := range r.Unit {
		if !MayCarry(c.Unit.Name, f.Path) || f.Mode != f.Mode.Perm() {
			return errs.New(errs.Invalid, "the container's records have the file %q, which is not its unit's", f.Path)
		}
	}
	return nil
}

// inUnit makes a command start as if by the unit, so that podman leaves the monitor in that cgroup. The caller closes
// the file, which is nil without a unit, once the command has started.
func inUnit(cmd *exec.Cmd, u workerapi.ContainerUnit) (group *os.File, err error) {
	if u.Name == "" {
		return group, nil
	}
	mount, err := cgroup.Mount()
	if err == nil {
		err = cgroup.Group(mount + u.Cgroup).Make()
	}
	if err == nil {
		group, err = os.Open(mount + u.Cgroup)
	}
	if err != nil {
		return nil, err
	}
	cmd.Env = append(cmd.Env, "INVOCATION_ID=drover")
	cmd.SysProcAttr.UseCgroupFD, cmd.SysProcAttr.CgroupFD = true, int(group.Fd())
	return group, nil
}
