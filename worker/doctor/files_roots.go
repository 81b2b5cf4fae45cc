package doctor

import (
	"cmp"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/host/mounts"
)

// roots resolves a tree's paths on a target. It holds open the directories in which they begin: the tree's root and its
// shared volumes.
type roots struct {
	spec   workload.Spec
	opened map[string]int // by their path on the host
	mounts mounts.Table
}

// rootsOf opens those of a workload's root and shared volumes that exist here. For a tree that does not see the host's
// mounts, it opens them without what is mounted below.
func rootsOf(s workload.Spec) (*roots, error) {
	open := mounts.Bare
	if !s.Traits().Sandboxed || s.SeesMounts() {
		open = func(dir string) (int, error) { return unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0) }
	}
	m, err := mounts.Own()
	if err != nil {
		return nil, err
	}
	r := &roots{spec: s, opened: map[string]int{}, mounts: m}
	for _, dir := range append(directories(s), cmp.Or(s.Rootfs, "/")) {
		if _, ok := r.opened[dir]; ok {
			continue
		}
		if fd, err := open(dir); err == nil { // one that is not there has no files
			r.opened[dir] = fd
		}
	}
	return r, nil
}

func (r *roots) close() {
	for _, fd := range r.opened {
		unix.Close(fd)
	}
}

// find returns in which directory of the host a path of the tree lies, and where in it.
func (r *roots) find(name string) (dir, inside string) {
	if v, ok := check.VolumeOf(r.spec, name); ok {
		return v.Host, cmp.Or(strings.TrimPrefix(name, v.Inside), "/")
	}
	return cmp.Or(r.spec.Rootfs, "/"), name
}

// open opens a path of the tree by O_PATH, without following links out of its root.
func (r *roots) open(name string) (*os.File, error) {
	dir, inside := r.find(name)
	root, ok := r.opened[dir]
	if !ok {
		return nil, os.ErrNotExist
	}
	fd, err := unix.Openat2(root, path.Join(".", inside), &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT})
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// origin returns where a file of the tree comes from here, nil if that cannot be told.
func (r *roots) origin(name string) *workerapi.Origin {
	dir, inside := r.find(name)
	o, ok := check.OriginOf("/", r.mounts, path.Join(mounts.Resolve(dir), inside))
	if !ok {
		return nil
	}
	return &o
}
