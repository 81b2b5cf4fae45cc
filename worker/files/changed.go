package files

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/wait"
)

// This file finds out whether a program that has ended has changed any file since a moment before it began to run.
//
// The evidence is the ctime of every inode. No program can set it, and every write, truncation, link, rename and change
// of attributes raises it: for a name that is gone, in its directory. So does the first write through a new mapping, and
// all mappings of a restored tree are new. On a tmpfs that one can go unnoticed, but a tmpfs keeps nothing on a disk. The
// evidence does not survive a power cut, because fdatasync does not flush timestamps.

// Moment is an instant on this host, by both its clocks. The zero Moment is unknown.
type Moment struct {
	Wall   time.Time
	Uptime time.Duration
}

// Now returns the present Moment.
func Now() Moment {
	return Moment{Wall: time.Unix(0, int64(clock(unix.CLOCK_REALTIME))), Uptime: clock(unix.CLOCK_BOOTTIME)}
}

func clock(id int32) time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(id, &now) // fails only for an unknown clock
	return time.Duration(now.Nano())
}

const (
	longestTick = 10 * time.Millisecond // of the kernel's coarse clock
	pollTick    = 250 * time.Microsecond
)

// Pass waits until new timestamps are later than m. The kernel takes them from a clock that lags by up to one tick.
func (m Moment) Pass() {
	for range 2 * longestTick / pollTick { // any longer, and the clock was set back, which earliest allows for
		if time.Unix(0, int64(clock(unix.CLOCK_REALTIME_COARSE))).After(m.Wall) {
			return
		}
		wait.For(pollTick)
	}
}

// earliest returns the earliest timestamp of a change after m. It is before m.Wall if the clock was set back since.
func (m Moment) earliest(now Moment) time.Time {
	if then := now.Wall.Add(m.Uptime - now.Uptime); m.Wall.Sub(then) > time.Millisecond {
		return then.Add(-longestTick)
	}
	return m.Wall
}

// stampedLocally lists the file systems that stamp every change by this host's clock.
var stampedLocally = []uint32{
	unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, unix.OVERLAYFS_SUPER_MAGIC,
	unix.TMPFS_MAGIC, zfsMagic,
}

const zfsMagic = 0x2fc12fc1

// Persistent returns the directories whose files outlast the tree; see workload.Spec.KeepsFiles.
func (l List) Persistent() List {
	return slices.DeleteFunc(slices.Clone(l), func(d Dir) bool {
		return d.Volume == nil && d.Number != Root && d.Number != Layer && d.Number < FirstCopyOfPod
	})
}

// ChangedSince reports whether a file may have changed since m. That includes whatever it cannot tell, also for lack of
// time. Nothing may write the files meanwhile. It fails if a directory is gone or cannot be read.
func (l List) ChangedSince(ctx context.Context, m Moment) (bool, error) {
	if m.Wall.IsZero() {
		return true, nil
	}
	since := m.earliest(Now())
	for _, d := range l.Distinct() {
		if d.Host == "" { // it is not known where it is
			return true, nil
		}
		changed, err := d.changedSince(ctx, since)
		if errors.Is(err, fs.ErrNotExist) && (d.Number == Layer || d.Volume != nil && d.Volume.On == "") {
			continue // a manager removes a layer with its container, and a directory in /run with its service
		}
		if err != nil {
			return true, errs.New(errs.Failed, "look for changes in %s: %w", d.Host, err)
		}
		if changed {
			return true, nil
		}
	}
	return false, nil
}

func (d Dir) changedSince(ctx context.Context, since time.Time) (bool, error) {
	v, err := d.OpenCopy()
	if err != nil {
		return false, err
	}
	defer v.Dir.Close()
	search := changeSearch{ctx: ctx, since: since, skip: v.Skip}
	if d.Volume == nil || !d.Volume.File {
		return search.directory(v.Dir, ".")
	}
	if !Exists(d.Host) { // its directory has others' files too, so that timestamp says nothing
		return true, nil
	}
	return search.entries(v.Dir, ".")
}

// changeSearch looks for an inode that was stamped at since or later.
type changeSearch struct {
	ctx   context.Context
	since time.Time
	skip  func(path string) bool
}

func (s changeSearch) isNew(st unix.Stat_t) bool {
	stamp := time.Unix(st.Ctim.Unix())
	if st.Ctim.Nsec == 0 { // the file system may keep whole seconds only
		stamp = stamp.Add(time.Second)
	}
	return !stamp.Before(s.since)
}

// directory searches an open directory, which has the path name in its volume, and all below it.
func (s changeSearch) directory(dir *os.File, name string) (bool, error) {
	var st unix.Stat_t
	if err := unix.Fstat(int(dir.Fd()), &st); err != nil || s.isNew(st) {
		return true, err
	}
	return s.entries(dir, name)
}

// entries is directory without the directory's own inode.
func (s changeSearch) entries(dir *os.File, name string) (bool, error) {
	var on unix.Statfs_t
	if err := unix.Fstatfs(int(dir.Fd()), &on); err != nil || !slices.Contains(stampedLocally, uint32(on.Type)) {
		return true, err
	}
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return true, err
	}
	for _, entry := range names {
		if changed, err := s.entry(dir, path.Join(name, entry)); changed {
			return true, err
		}
	}
	return false, nil
}

// entry searches the path name, whose parent is the open directory dir.
func (s changeSearch) entry(dir *os.File, name string) (bool, error) {
	if s.skip(name) {
		return false, nil
	}
	var st unix.Stat_t
	if err := unix.Fstatat(int(dir.Fd()), path.Base(name), &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return true, errs.Except(err, fs.ErrNotExist)
	}
	if s.isNew(st) || s.ctx.Err() != nil {
		return true, nil
	}
	if st.Mode&unix.S_IFMT != unix.S_IFDIR {
		return false, nil
	}
	fd, err := unix.Openat(int(dir.Fd()), path.Base(name), unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return true, errs.Except(err, fs.ErrNotExist)
	}
	below := os.NewFile(uintptr(fd), name)
	defer below.Close()
	return s.entries(below, name)
}
