package workloads

import (
	"errors"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/workload"
	"drover/worker/mounts"
)

// Each volume needs a mount point in the tree's root. Unless workload.Spec.SeesMounts, the tree does not see the host's
// submounts, such as /run, so its mount points are created and removed in a bare clone of the root's mount. Those in
// the tree's own /tmp and /run are created along with these.
//
// Two trees may share a root and a mount point. Removing a directory detaches its mounts in every mount namespace, so a
// mount point stays until the last workload that uses it is removed.

// makeMountPoints makes the directories that the workload's volumes are mounted at, and notes those that drover has
// made.
func (h *Host) makeMountPoints(s workload.Spec, p *place) error {
	if len(p.Volumes) == 0 || s.Kind != workload.Run { // an adopted tree sees the host's own directories
		return nil
	}
	h.near.points.Lock()
	defer h.near.points.Unlock()
	root, err := openRoot(s)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	for _, v := range p.mounted() {
		if slices.ContainsFunc(s.OwnDirs(), func(dir string) bool { return mounts.Below(dir, v.Inside) }) {
			continue
		}
		for _, dir := range ancestry(v.Inside) {
			made, err := makeIn(root, dir)
			if err != nil {
				return errs.New(errs.Failed, "make the mount point %s in the root of workload %s: %w", v.Inside, s.Name, err)
			}
			if (made || h.madePoint(s, dir)) && !slices.Contains(p.Points, dir) {
				p.Points = append(p.Points, dir)
			}
		}
	}
	return nil
}

// removeMountPoints removes the directories that were made for the workload's volumes, if they are empty and nobody
// else's.
func (h *Host) removeMountPoints(s workload.Spec, p place) error {
	if len(p.Points) == 0 {
		return nil
	}
	h.near.points.Lock()
	defer h.near.points.Unlock()
	root, err := openRoot(s)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if err != nil {
		return err
	}
	defer unix.Close(root)
	for _, dir := range slices.Backward(p.Points) {
		if h.mountsAt(s.Name, filepath.Join(rootfs(s), dir)) {
			continue
		}
		if parent, err := openIn(root, filepath.Dir(dir)); err == nil {
			_ = unix.Unlinkat(parent, filepath.Base(dir), unix.AT_REMOVEDIR) // one with something in it stays
			unix.Close(parent)
		}
	}
	return nil
}

// openRoot opens the tree's root as the tree sees it, without its private mounts.
func openRoot(s workload.Spec) (int, error) {
	if s.SeesMounts() {
		return unix.Open(rootfs(s), unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	}
	return mounts.Bare(rootfs(s))
}

// mountsAt reports whether a workload other than the named one has a mount point at a directory of this host, or below
// it.
func (h *Host) mountsAt(name, dir string) bool {
	return h.anyOther(name, func(r record) bool {
		return slices.ContainsFunc(r.Spec.Volumes, func(v workload.Volume) bool { return mounts.Below(dir, filepath.Join(rootfs(r.Spec), v.Inside)) })
	})
}

// madePoint reports whether drover made a directory in the workload's root for another one's volume.
func (h *Host) madePoint(s workload.Spec, dir string) bool {
	return h.anyOther(s.Name, func(r record) bool {
		return rootfs(r.Spec) == rootfs(s) &&
			(slices.Contains(r.Place.Points, dir) || slices.Contains(r.Place.Made, filepath.Join(rootfs(s), dir))) // as the first release noted it
	})
}

// near groups one worker's Host with those of its drills, because their trees may share a root.
type near struct {
	points sync.Mutex // is held while mount points are made or removed
	mu     sync.Mutex
	all    []*Host
}

func (n *near) join(h *Host) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.all = append(n.all, h)
}

func (n *near) leave(h *Host) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.all = slices.DeleteFunc(n.all, func(other *Host) bool { return other == h })
}

// anyOther reports whether f is true of a workload other than the named one.
func (h *Host) anyOther(name string, f func(record) bool) bool {
	h.near.mu.Lock()
	defer h.near.mu.Unlock()
	return slices.ContainsFunc(h.near.all, func(h *Host) bool { return h.any(name, f) })
}

func (h *Host) any(but string, f func(record) bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, e := range h.all {
		if name != but && e.rec.State != gone && f(e.rec) {
			return true
		}
	}
	return false
}

// makeIn makes a directory in a root unless it is there. The directory above it must be there.
func makeIn(root int, path string) (made bool, err error) {
	fd, err := openIn(root, path)
	if err == nil {
		return false, unix.Close(fd)
	}
	if !errors.Is(err, unix.ENOENT) {
		return false, err
	}
	parent, err := openIn(root, filepath.Dir(path))
	if err != nil {
		return false, err
	}
	defer unix.Close(parent)
	return true, unix.Mkdirat(parent, filepath.Base(path), 0o755)
}

// openIn opens a directory in root, resolving links inside that root.
func openIn(root int, path string) (int, error) {
	return unix.Openat2(root, path, &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS,
	})
}

// ancestry lists a path's own prefixes: /a, /a/b, /a/b/c.
func ancestry(path string) []string {
	var all []string
	for ; path != "/" && path != "."; path = filepath.Dir(path) {
		all = append([]string{path}, all...)
	}
	return all
}
