package pids

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
)

// file is a file whose first line is a pid of the tree.
type file struct {
	Path        string // on the host, without symbolic links
	Inner, Host int    // the pid in the tree's namespace, and on the host
	// Covered says that the tree sees a copy with its own pid there.
	Covered bool
}

const (
	largest = 4096 // bytes of a pid file
	// The search for pid files runs while the tree is paused, so its depth and its numbers of entries and directories
	// are limited for each volume.
	deepest, maxEntries, maxDirectories = 4, 4000, 100
	// rereads is the name of PostgreSQL's pid file. The server reads the file again while it runs, and stops if it
	// finds a pid other than its own.
	rereads = "postmaster.pid"
)

// names matches the names of pid files. The content alone would not do: a file of data may begin with the same number.
var names = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?i)(^|[-_.])pid(file|\.txt)?$|.\.pid\.|^\.s\.PGSQL\.\d+\.lock$|^mongod\.lock$`)
})

func isNamed(name string) bool {
	return (strings.Contains(strings.ToLower(name), "pid") || strings.HasSuffix(name, ".lock")) && names().MatchString(name)
}

// search returns the files in the upper levels of volumes that are named like pid files, and the directories that it
// has read. A volume may be a file.
func search(volumes []string) (found, read []string) {
	for _, top := range volumes {
		top = resolved(top)
		if isNamed(filepath.Base(top)) {
			found = append(found, top)
		}
		left, queue := maxEntries, []string{top}
		for i := 0; i < len(queue) && i < maxDirectories && left > 0; i++ {
			all, ok := entries(queue[i], left)
			if left -= len(all); ok {
				read = append(read, queue[i])
			}
			for _, e := range all {
				switch path := filepath.Join(queue[i], e.Name()); {
				case e.IsDir() && strings.Count(path[len(top):], "/") < deepest:
					queue = append(queue, path)
				case !e.IsDir() && isNamed(e.Name()):
					found = append(found, path)
				}
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(found))), read
}

// entries reads some entries of a directory. One large directory must not use up the budget of the others.
func entries(dir string, left int) (_ []os.DirEntry, ok bool) {
	d, err := os.OpenFile(dir, unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, false
	}
	defer d.Close()
	all, _ := d.ReadDir(max(left/2, 1)) // it may be empty
	return all, true
}

// resolved returns a path without the symbolic links in its directory, such as /var/run.
func resolved(path string) string {
	if dir, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
		return filepath.Join(dir, filepath.Base(path))
	}
	return path
}

// open opens a path below the directory root. The tree's user may own the directories, so it follows no link.
func open(root int, path string, flags uint64) (*os.File, error) {
	fd, err := unix.Openat2(root, path[1:], &unix.OpenHow{Flags: flags | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS})
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), path), nil
}

// read returns the pid in a file, 0 if it has none, and what follows it.
func (f file) read(root int) (pid int, rest []byte, stat unix.Stat_t) {
	at, err := open(root, f.Path, unix.O_RDONLY|unix.O_NONBLOCK)
	if err != nil {
		return 0, nil, stat
	}
	defer at.Close()
	return pidIn(at)
}

// pidIn returns the pid on the first line of an open file, or 0 if it has none, and the text that follows the pid.
func pidIn(at *os.File) (pid int, rest []byte, stat unix.Stat_t) {
	if unix.Fstat(int(at.Fd()), &stat) != nil || stat.Mode&unix.S_IFMT != unix.S_IFREG || stat.Nlink != 1 || stat.Size > largest {
		return 0, nil, stat
	}
	text, _ := io.ReadAll(io.LimitReader(at, largest)) // an unreadable file has no pid
	line, _, _ := bytes.Cut(text, []byte("\n"))
	pid, _ = strconv.Atoi(string(bytes.TrimSpace(line)))
	return max(pid, 0), text[len(line):], stat
}

// replace writes the pid to into the file, if the file holds the pid from. It writes in place, because the tree may
// have locked the file.
func (f file) replace(root, from, to int) error {
	pid, rest, was := f.read(root)
	if pid != from || from == to {
		return nil
	}
	at, err := open(root, f.Path, unix.O_WRONLY|unix.O_NONBLOCK)
	if err != nil {
		return err
	}
	defer at.Close()
	var is unix.Stat_t
	if err := unix.Fstat(int(at.Fd()), &is); err != nil || is.Ino != was.Ino || is.Dev != was.Dev {
		return err
	}
	return write(at, to, rest)
}

func write(at *os.File, pid int, rest []byte) error {
	text := append([]byte(strconv.Itoa(pid)), rest...)
	_, err := at.WriteAt(text, 0)
	return errors.Join(err, at.Truncate(int64(len(text))))
}

// removeIfStopped removes a covered pid file after its server has shut down cleanly. The server cannot remove the file,
// because a copy is mounted over it. After a crash the file must stay: it tells the next server which memory the old
// processes use.
func (f file) removeIfStopped() {
	if !f.Covered {
		return
	}
	own, _ := os.ReadFile(f.Path) // the copy
	dir, err := open(rootFD, filepath.Dir(f.Path), unix.O_PATH)
	if err != nil {
		return
	}
	defer dir.Close()
	if pid, _, _ := f.read(rootFD); pid == f.Host && bytes.Contains(own, []byte("\nstopping")) && onlyZombies() {
		_ = unix.Unmount(f.Path, unix.MNT_DETACH)
		_ = unix.Unlinkat(int(dir.Fd()), filepath.Base(f.Path), 0) // a stale one does no harm
	}
}

// onlyZombies reports whether all other processes of this namespace have ended.
func onlyZombies() bool {
	all, err := proc.All()
	return err == nil && !slices.ContainsFunc(all, func(pid int) bool {
		p, err := proc.Stat(pid)
		return pid != 1 && err == nil && !p.Zombie()
	})
}

// NamespacedTree is a restored tree that has not run yet.
type NamespacedTree struct {
	Root    int      // on this host
	Volumes []string // where its files are on this host
	// Before maps the tree's pids as its last host saw them to the pids that the tree itself sees, if they differed.
	Before map[int]int
	// PidFile is where its service manager is about to write the root's pid, or "".
	PidFile string
	// Hidden says that only the tree sees its files, as in a drill.
	Hidden bool
}

// Settle gives the tree's pid files the pids of this host. n is its namespace, or nil if it has none.
func (t NamespacedTree) Settle(n *Namespace) (err error) {
	if n == nil && len(t.Before) == 0 {
		return nil
	}
	defer func() { err = errs.Wrap(err, "correct the service's pid files") }()
	root, err := unix.Open("/", unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	o, hostPids := order{Root: proc.InnerPid(t.Root)}, map[int]int{}
	for _, pid := range proc.Below(t.Root) {
		hostPids[proc.InnerPid(pid)], o.Last = pid, max(o.Last, proc.InnerPid(pid))
	}
	var found []string
	found, o.Directories = search(t.Volumes)
	for _, path := range found {
		f := file{Path: path}
		has, _, _ := f.read(root)
		if f.Inner = t.Before[has]; f.Inner == 0 {
			f.Inner = has
		}
		if f.Host = hostPids[f.Inner]; f.Host == 0 {
			o.Files = append(o.Files, file{Path: path}) // the tree may write it later
			continue
		}
		if t.Hidden {
			f.Host = f.Inner
		}
		if err := f.replace(root, has, f.Host); err != nil {
			return err
		}
		if f.Covered = f.Host != f.Inner && filepath.Base(path) == rereads; f.Covered {
			if err := f.cover(root, n, filepath.Join(n.home, "pid-"+strconv.Itoa(len(o.Files)))); err != nil {
				return err
			}
		}
		o.Files = append(o.Files, f)
	}
	if n == nil {
		return nil
	}
	if o.Hidden = t.Hidden; o.Hidden {
		o.Files, o.Directories = nil, nil
	}
	if path := resolved(t.PidFile); t.PidFile != "" && !slices.ContainsFunc(o.Files, func(f file) bool { return f.Path == path && f.Host != 0 }) {
		o.Files = append(o.Files, file{Path: path, Inner: o.Root, Host: t.Root})
	}
	return n.tell(o)
}

// cover mounts a copy with the tree's own pid over the file, for the tree alone.
func (f file) cover(root int, n *Namespace, copied string) error {
	_, rest, stat := f.read(root)
	_ = os.Remove(copied) // of an earlier tree
	err := errors.Join(os.WriteFile(copied, append([]byte(strconv.Itoa(f.Inner)), rest...), 0o600),
		os.Chown(copied, int(stat.Uid), int(stat.Gid)), unix.Chmod(copied, stat.Mode&0o777))
	if err != nil {
		return err
	}
	return n.mount(copied, f.Path)
}
