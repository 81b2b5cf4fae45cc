package resources

import (
	"errors"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/files"
	"drover/worker/files/programs"
	"drover/worker/host/mounts"
	"drover/worker/records"
)

// Each volume needs a mount point in the tree's root. Unless workload.Spec.SeesMounts, the tree does not see the host's
// submounts, such as /run, so its mount points are created and removed in a bare clone of the root's mount. Those in
// the tree's own /tmp and /run are created along with these.
//
// Two trees may share a root and a mount point. Removing a directory detaches its mounts in every mount namespace, so a
// mount point stays until the last workload that uses it is removed.

// makeMountPoints makes the directories that the workload's volumes are mounted at, and notes those that drover has
// made.
func (h *Host) makeMountPoints(s workload.Spec, p *records.Place) error {
	if len(p.Volumes) == 0 {
		return nil
	}
	h.Peers.mountPoints.Lock()
	defer h.Peers.mountPoints.Unlock()
	root, err := openRoot(s)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	for _, v := range p.Mounted() {
		if slices.ContainsFunc(s.OwnDirs(), func(dir string) bool { return mounts.Below(dir, v.Inside) }) {
			continue
		}
		for _, dir := range ancestry(v.Inside) {
			made, err := makeIn(root, dir, v.File && dir == v.Inside)
			if err != nil {
				return errs.New(errs.Failed, "make the mount point %s in the root of service %s: %w", v.Inside, s.Name, err)
			}
			if (made || h.madePoint(s, dir)) && !slices.Contains(p.Points, dir) {
				p.Points = append(p.Points, dir)
			}
		}
	}
	return nil
}

// RemoveMountPoints removes the directories that were made for the workload's volumes, if they are empty and no other
// workload uses them.
func (h *Host) RemoveMountPoints(s workload.Spec, p records.Place) error {
	if len(p.Points) == 0 {
		return nil
	}
	h.Peers.mountPoints.Lock()
	defer h.Peers.mountPoints.Unlock()
	root, err := openRoot(s)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if err != nil {
		return err
	}
	defer unix.Close(root)
	for _, dir := range slices.Backward(p.Points) {
		if h.mountsAt(s.Name, filepath.Join(Rootfs(s), dir)) {
			continue
		}
		if parent, err := files.OpenIn(root, filepath.Dir(dir)); err == nil {
			programs.RemoveStub(parent, "/"+filepath.Base(dir)) // one with something in it stays
			unix.Close(parent)
		}
	}
	return nil
}

// openRoot opens the tree's root as the tree sees it, without its private mounts.
func openRoot(s workload.Spec) (int, error) {
	if s.SeesMounts() {
		return unix.Open(Rootfs(s), unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	}
	return mounts.Bare(Rootfs(s))
}

// mountsAt reports whether a workload other than the named one has a mount point at a directory of this host, or below
// it.
func (h *Host) mountsAt(name, dir string) bool {
	return h.anyOther(name, func(r records.Record) bool {
		return slices.ContainsFunc(r.Spec.Volumes, func(v workload.Volume) bool { return mounts.Below(dir, filepath.Join(Rootfs(r.Spec), v.Inside)) })
	})
}

// IsMountPoint reports whether a workload has a volume mounted at a path of this host, or below it.
func (h *Host) IsMountPoint(path string) bool {
	return slices.ContainsFunc(h.Store.All(), func(r records.Record) bool {
		isBelow := func(v workload.Volume) bool { return mounts.Below(path, filepath.Join(Rootfs(r.Spec), v.Inside)) }
		return r.State != records.Gone && r.Spec.Traits().Sandboxed && slices.ContainsFunc(r.Spec.Volumes, isBelow)
	})
}

// madePoint reports whether drover made a directory in the workload's root for another one's volume.
func (h *Host) madePoint(s workload.Spec, dir string) bool {
	return h.anyOther(s.Name, func(r records.Record) bool {
		return Rootfs(r.Spec) == Rootfs(s) &&
			(slices.Contains(r.Place.Points, dir) || slices.Contains(r.Place.Made, filepath.Join(Rootfs(s), dir))) // the first release listed mount points in Made
	})
}

// Peers groups one worker's Host with those of its drills, because their trees may share a root.
type Peers struct {
	mountPoints sync.Mutex // is held while mount points are made or removed
	mu          sync.Mutex
	all         []*records.Store
}

// Join adds the workloads of a store.
func (n *Peers) Join(h *records.Store) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.all = append(n.all, h)
}

// Leave removes the workloads of a store.
func (n *Peers) Leave(h *records.Store) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.all = slices.DeleteFunc(n.all, func(other *records.Store) bool { return other == h })
}

// anyOther reports whether f is true of a workload other than the named one.
func (h *Host) anyOther(name string, f func(records.Record) bool) bool {
	h.Peers.mu.Lock()
	defer h.Peers.mu.Unlock()
	return slices.ContainsFunc(h.Peers.all, func(s *records.Store) bool { return slices.ContainsFunc(s.Others(name), f) })
}

// makeIn makes a directory or a stub of a file in a root, unless it is there. The directory above it must be there.
func makeIn(root int, path string, file bool) (made bool, err error) {
	open := files.OpenIn
	if file {
		open = files.OpenFileIn
	}
	fd, err := open(root, path)
	if err == nil {
		return false, unix.Close(fd)
	}
	if !errors.Is(err, unix.ENOENT) {
		return false, err
	}
	parent, err := files.OpenIn(root, filepath.Dir(path))
	if err != nil {
		return false, err
	}
	defer unix.Close(parent)
	if file {
		return true, unix.Mknodat(parent, filepath.Base(path), unix.S_IFREG, 0)
	}
	return true, unix.Mkdirat(parent, filepath.Base(path), 0o755)
}

// ancestry lists a path's own prefixes: /a, /a/b, /a/b/c.
func ancestry(path string) []string {
	var all []string
	for ; path != "/" && path != "."; path = filepath.Dir(path) {
		all = append([]string{path}, all...)
	}
	return all
}
