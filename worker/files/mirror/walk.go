package mirror

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// walker scans the suspects of a volume, the directories whose names have changed, and all that is in new directories.
type walker struct {
	ctx      context.Context
	volume   *volume
	skip     func(path string) bool
	suspects suspects
	all      []entry
	gone     []string
}

// walk surveys a volume by its follower. If events are missing, it looks at everything.
func (v *volume) walk(ctx context.Context, what Volume) (all []entry, gone []string, err error) {
	if err := v.follower.check(what); err != nil {
		return nil, nil, err
	}
	suspects, complete := v.suspects()
	w := walker{ctx: ctx, volume: v, skip: what.Skip, suspects: suspects}
	err = w.directory(int(what.Dir.Fd()), ".", !complete)
	return w.all, w.gone, err
}

// statAt stats a name in a directory, or the directory itself for "", into e. It returns the id of the file's mount.
func statAt(dir int, name string, e *entry) (mount uint64, err error) {
	var x unix.Statx_t
	e.at = time.Now()
	const how = unix.AT_SYMLINK_NOFOLLOW | unix.AT_EMPTY_PATH | unix.AT_NO_AUTOMOUNT
	err = unix.Statx(dir, name, how, unix.STATX_BASIC_STATS|unix.STATX_MNT_ID, &x)
	spec := func(t unix.StatxTimestamp) unix.Timespec { return unix.Timespec{Sec: t.Sec, Nsec: int64(t.Nsec)} }
	e.stat = unix.Stat_t{
		Dev: unix.Mkdev(x.Dev_major, x.Dev_minor), Ino: x.Ino, Mode: uint32(x.Mode), Uid: x.Uid, Gid: x.Gid,
		Rdev: unix.Mkdev(x.Rdev_major, x.Rdev_minor), Size: int64(x.Size), Blocks: int64(x.Blocks),
		Atim: spec(x.Atime), Mtim: spec(x.Mtime), Ctim: spec(x.Ctime),
	}
	return x.Mnt_id, err
}

// stat calls statAt, and returns errMounted for a file on another mount or device, for which the follower gets no
// events.
func (w *walker) stat(dir int, name string, e *entry) error {
	mount, err := statAt(dir, name, e)
	if f := w.volume.follower; err == nil && (mount != f.mount || e.stat.Dev != f.id.device) {
		return errMounted
	}
	return err
}

// visit looks at a path in its open directory. whole says that everything below it is a suspect.
func (w *walker) visit(dir int, name string, whole bool) error {
	if err := w.ctx.Err(); err != nil || w.skip(name) {
		return err
	}
	e := entry{path: name}
	switch err := w.stat(dir, path.Base(name), &e); {
	case vanished(err) != nil:
		return fmt.Errorf("%s: %w", name, err)
	case err != nil || e.kind() == unix.S_IFSOCK:
		w.remove(name)
	case e.kind() == unix.S_IFDIR:
		return w.directory(dir, name, whole)
	default:
		if n := w.volume.names[name]; n != nil && n.kind == unix.S_IFDIR {
			w.remove(name)
		}
		w.all = append(w.all, e)
	}
	return nil
}

// remove notes that a name of the copy is gone, with all below it.
func (w *walker) remove(name string) {
	n := w.volume.names[name]
	if n == nil {
		return
	}
	w.gone = append(w.gone, name)
	if n.kind == unix.S_IFDIR {
		for below := range n.listed.paths {
			w.remove(below)
		}
	}
}

// directory visits a directory, and the suspects in it.
func (w *walker) directory(parent int, name string, whole bool) error {
	const how = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC | unix.O_NOATIME
	fd, err := unix.Openat(parent, path.Base(name), how, 0)
	if err != nil && name != "." && vanished(err) == nil {
		w.remove(name)
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	d := os.NewFile(uintptr(fd), name)
	defer d.Close()
	e := entry{path: name}
	if err := w.stat(fd, "", &e); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	var was listed
	if n := w.volume.names[name]; n != nil && n.kind == unix.S_IFDIR {
		was = *n.listed
	}
	whole, e.watch = whole || was.id != e.id(), was.watch
	changed := w.suspects.stamped[e.stat.Ino] || was.statKey != e.statKey()
	paths := slices.Sorted(maps.Keys(w.suspects.in[name]))
	if whole || changed && !w.volume.follower.watch.has(was.watch) {
		if paths, err = w.list(d, &e); err != nil {
			return err
		}
		for before := range was.paths {
			if _, there := slices.BinarySearch(paths, before); !there {
				w.remove(before)
			}
		}
	}
	w.all = append(w.all, e)
	for _, below := range paths {
		if err := w.visit(fd, below, whole); err != nil {
			return err
		}
	}
	e.after = true
	w.all = append(w.all, e)
	return nil
}

// list returns the sorted paths in a directory. A large directory gets an inotify watch, which begins before its names
// are read.
func (w *walker) list(d *os.File, e *entry) ([]string, error) {
	v, watch := w.volume, &w.volume.follower.watch
	if e.watch != 0 { // the old watch may belong to another directory that had this path
		e.watch = watch.add(int(d.Fd()), e.stat.Ino)
	}
	names, err := d.Readdirnames(-1)
	if e.watch == 0 && len(names) >= v.source.least.directory && v.opts.When == Running && len(watch.dirs) < maxDirWatches {
		e.watch = watch.add(int(d.Fd()), e.stat.Ino)
		if _, err = d.Seek(0, io.SeekStart); err == nil {
			names, err = d.Readdirnames(-1)
		}
	}
	slices.Sort(names)
	for i, name := range names {
		names[i] = path.Join(e.path, name)
	}
	return names, vanished(err)
}
