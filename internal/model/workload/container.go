package workload

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"drover/internal/errs"
)

// The supported container managers.
const (
	Podman = "podman"
	Docker = "docker"
)

var (
	containerName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,252}$`) })
	namedVolume   = regexp.MustCompile(`^/.*/[a-zA-Z0-9][a-zA-Z0-9_.-]*/_data$`)
)

// IsContainer reports whether a container manager runs the tree. A drill's copy of a container has no manager, and
// does not count. For a container:
//
//   - The root is an image plus a writable layer. Moves and restore points carry these, and no single programs.
//   - The manager lists the data directories, which cannot change while the tree runs.
//   - The manager connects the tree's network namespace to the host, typically by a bridge with NAT. The workload's
//     address and its published ports are in the host's namespace.
//   - The manager creates the cgroup, mounts and namespaces from its own records: on a target, and whenever its user
//     replaces the container. So drover carries those records, and asks the manager where the tree is.
func (s Spec) IsContainer() bool { return s.Find.Container != "" && s.Link != Nowhere }

// Container returns the manager of the tree's container, and the name or id by which it was adopted.
func (s Spec) Container() (manager, name string) {
	manager, name, _ = strings.Cut(s.Find.Container, ":")
	return manager, name
}

// Supervised reports whether a service or container manager may start the program again once its tree has ended.
func (s Spec) Supervised() bool { return s.Traits().Supervised }

// AdoptAgain returns the advice for a supervised workload whose end has no details, so that drover does not
// follow its next tree.
func (s Spec) AdoptAgain() string { return "drover rm " + s.Name + "; then adopt it again if it runs" }

func (s Spec) checkContainer() error {
	switch manager, name := s.Container(); {
	case s.Find.Container == "":
	case !containerName().MatchString(name):
		return errs.New(errs.Invalid, "service %s: %q names no container", s.Name, s.Find.Container).
			WithNext("write docker:NAME or podman:NAME; an ID will do for the name")
	case manager != Podman && manager != Docker && manager != Kube:
		return errs.New(errs.Invalid, "service %s: drover cannot move containers of %q", s.Name, manager).
			WithNext("run it with docker or podman, and write docker:NAME or podman:NAME")
	case !s.FindVolumes:
		return errs.New(errs.Invalid, "service %s: a container's named volumes always move with it", s.Name).
			WithNext("leave out --no-find-volumes")
	}
	return nil
}

// VolumeName returns the name of the named volume whose files are in dir, or "" if dir is of another form.
func VolumeName(dir string) string {
	if path.Clean(dir) != dir || !namedVolume.MatchString(dir) {
		return ""
	}
	return path.Base(path.Dir(dir))
}

// NamedVolumes returns those of a container's found volumes that its manager keeps, and not its bind mounts.
func (s Spec) NamedVolumes() []string {
	manager, _ := s.Container()
	return slices.DeleteFunc(s.Found(), func(dir string) bool {
		return manager == Docker && (VolumeName(dir) == "" || path.Base(path.Dir(path.Dir(dir))) != "volumes")
	})
}

// MayBeBind reports whether a compose project's bind mount of that path can be a found volume.
func MayBeBind(at string) bool {
	top, rest, _ := strings.Cut(strings.TrimPrefix(at, "/"), "/")
	return path.IsAbs(at) && path.Clean(at) == at && rest != "" && !strings.Contains(at, ".drover-") &&
		(!slices.Contains([]string{"bin", "boot", "dev", "lib", "lib64", "proc", "run", "sbin", "sys", "usr"}, top) || strings.HasPrefix(at, "/usr/local/"))
}

// mayBeFound reports whether volume discovery could return dir. For a container, discovery returns only named volumes and
// the bind mounts of compose projects.
func (s Spec) mayBeFound(dir string) bool {
	if manager, _ := s.Container(); s.Find.Container != "" {
		return VolumeName(dir) != "" || manager == Docker && MayBeBind(dir)
	}
	return MayHoldData(dir)
}

// MayStayStopped returns an error unless the workload has the trait StaysStopped.
func (s Spec) MayStayStopped() error {
	if s.Traits().StaysStopped {
		return nil
	}
	return errs.New(errs.Refused, "service %s is a container, which cannot be left stopped", s.Name).
		WithNext("choose another final state; or start its image with `drover run NAME --rootfs PATH`, if you need that")
}
