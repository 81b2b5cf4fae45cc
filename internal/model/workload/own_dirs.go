package workload

import (
	"slices"

	"drover/internal/errs"
)

// Whose selects whether a tree sees the host's directory or a private one.
type Whose string

const (
	Hosts Whose = "host" // the current host's directory, which does not move
	Own   Whose = "own"  // a private in-memory directory that moves with the tree
)

// SeesMounts reports whether the tree sees its host's mounts like any other program. A tree sees only one file system
// if it has its own root, or a spec from an early release without Tmp and Run.
func (s Spec) SeesMounts() bool {
	return s.Kind == Run && s.Rootfs == "" && (s.Tmp != "" || s.Run != "")
}

// SeesHostsPaths reports whether a path outside the tree's volumes and private directories means the same as on its host.
func (s Spec) SeesHostsPaths() bool {
	return s.SeesMounts() || !s.Traits().Sandboxed && !s.Traits().OwnRoot
}

// OwnDirs returns the tree's private in-memory directories, except /dev and those that a volume covers.
func (s Spec) OwnDirs() (dirs []string) {
	if s.Tmp == Own || s.Tmp == "" && s.SeesMounts() {
		dirs = append(dirs, "/tmp")
	}
	if s.Run == Own {
		dirs = append(dirs, "/run")
	}
	return slices.DeleteFunc(dirs, func(dir string) bool {
		return slices.ContainsFunc(s.Volumes, func(v Volume) bool { return v.Inside == dir })
	})
}

func (s Spec) checkOwnDirs() error {
	for _, o := range []struct {
		name  string
		whose Whose
	}{{"tmp", s.Tmp}, {"run", s.Run}} {
		switch {
		case o.whose == "":
		case o.whose != Own && o.whose != Hosts:
			return errs.New(errs.Invalid, "service %s: --%s %q is neither %s nor %s", s.Name, o.name, o.whose, Hosts, Own)
		case s.Kind != Run:
			return errs.New(errs.Invalid, "service %s is adopted: it has its host's /%s", s.Name, o.name)
		case o.whose == Hosts && s.Rootfs != "":
			return errs.New(errs.Invalid, "service %s: --%s host does not go with --rootfs %s, which the host's /%s is not in", s.Name, o.name, s.Rootfs, o.name).
				WithNext("leave out --%s, or give it the host's directory with --volume /%s:/%s:shared", o.name, o.name, o.name)
		}
	}
	return nil
}
