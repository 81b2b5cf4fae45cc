package mounts

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Table holds the mounts that a process sees.
type Table []*mountinfo.Info

// Of reads the mounts of a process, named as in /proc.
func Of(pid string) (Table, error) {
	f, err := os.Open("/proc/" + pid + "/mountinfo")
	if err != nil {
		return nil, err
	}
	defer f.Close()
	t, err := mountinfo.GetMountsFromReader(f, nil)
	if err != nil {
		return nil, errs.New(errs.Failed, "read the mounts of process %s: %w", pid, err)
	}
	return t, nil
}

// Own reads the mounts that the calling thread sees. It avoids /proc/self, because another thread of this process may
// have been left in a different namespace.
func Own() (Table, error) { return Of("thread-self") }

// Place is a file's location in its file system, independent of mount points.
type Place struct {
	Device string // the file system's, as in 254:0
	Path   string // in the file system
}

// Holds reports whether q is p or lies below it.
func (p Place) Holds(q Place) bool { return p.Device == q.Device && Below(p.Path, q.Path) }

// Overlaps reports whether one of two places is the other or lies below it.
func (p Place) Overlaps(q Place) bool { return p.Holds(q) || q.Holds(p) }

// Below reports whether path is dir or lies below it.
func Below(dir, path string) bool {
	return dir == "/" || path == dir || strings.HasPrefix(path, dir+"/")
}

// At returns the mount that a path without symbolic links leads to. It goes from mount to mount as the kernel does:
// what is mounted over an upper directory hides what is mounted further down.
func (t Table) At(path string) (at *mountinfo.Info, ok bool) {
	next := t.root()
	for next != nil {
		at, next = next, nil
		for _, c := range t {
			if c.Parent == at.ID && c.ID != at.ID && Below(c.Mountpoint, path) && (next == nil || len(c.Mountpoint) < len(next.Mountpoint)) {
				next = c
			}
		}
	}
	return at, at != nil
}

// root returns the mount that paths begin at: the one whose parent cannot be seen.
func (t Table) root() *mountinfo.Info {
	for _, i := range t {
		seesParent := func(p *mountinfo.Info) bool { return p.ID == i.Parent && p.ID != i.ID }
		if i.Mountpoint == "/" && !slices.ContainsFunc(t, seesParent) {
			return i
		}
	}
	return nil
}

// Place returns where a path without symbolic links leads to.
func (t Table) Place(path string) (Place, bool) {
	at, ok := t.At(path)
	if !ok {
		return Place{}, false
	}
	rest := strings.TrimPrefix(path, at.Mountpoint)
	return Place{Device: strconv.Itoa(at.Major) + ":" + strconv.Itoa(at.Minor), Path: filepath.Join(at.Root, rest)}, true
}

// Under lists the mounts that can be seen below a directory, which may be a mount point itself.
func (t Table) Under(dir string) (found []*mountinfo.Info) {
	for _, i := range t {
		if i.Mountpoint == dir || !Below(dir, i.Mountpoint) {
			continue
		}
		if top, ok := t.At(i.Mountpoint); ok && top == i {
			found = append(found, i)
		}
	}
	slices.SortFunc(found, func(a, b *mountinfo.Info) int { return cmp.Compare(a.Mountpoint, b.Mountpoint) })
	return found
}

// Bare opens a private view of a directory without its submounts, as a tree with that root sees it.
func Bare(dir string) (int, error) {
	fd, err := unix.OpenTree(unix.AT_FDCWD, dir, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return -1, errs.New(errs.Failed, "open %s without what is mounted below it: %w", dir, err)
	}
	return fd, nil
}

// Resolve follows the symbolic links in a path, as far as it exists.
func Resolve(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(Resolve(parent), filepath.Base(path))
	}
	return path
}
