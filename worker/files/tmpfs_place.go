package files

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/worker/host/mounts"
)

// MaxTmpfs is how many tmpfs mounts can move with a tree. The engine gets all their paths before the number is known.
const MaxTmpfs = 8

// TmpfsPlace is where an incoming tree's tmpfs mounts are staged: in one process's mount namespace, so that they disappear
// with the namespace.
type TmpfsPlace struct {
	Pid int
	Dir string // absolute; created if missing
}

// TmpfsPath returns the mount point of tmpfs n.
func TmpfsPath(dir string, n int) string { return filepath.Join(dir, strconv.Itoa(n)) }

// Open opens tmpfs n. If fresh is set it first creates it, with spare space that Limit later removes.
func (p TmpfsPlace) Open(n int, k TmpfsKind, fresh bool) (dir *os.File, err error) {
	options, ok := known(k.Options)
	if !ok || n < 0 || n >= MaxTmpfs || strings.ContainsRune(k.Source, 0) {
		return nil, errs.New(errs.Invalid, "a tmpfs with the options %q came as number %d", k.Options, n)
	}
	at := TmpfsPath(p.Dir, n)
	err = mounts.Inside(p.Pid, func() error {
		if fresh {
			if err := errors.Join(unmount(at), os.MkdirAll(at, 0o700)); err != nil {
				return err
			}
			if err := unix.Mount(k.Source, at, "tmpfs", unix.MS_NOSUID, limits(options, 2, true)); err != nil {
				return errs.New(errs.Failed, "mount it: %w", err)
			}
		}
		fd, err := unix.Open(at, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		dir = os.NewFile(uintptr(fd), at)
		var st unix.Statfs_t
		if err := unix.Fstatfs(fd, &st); err != nil || st.Type != unix.TMPFS_MAGIC {
			return errs.New(errs.Failed, "what had come of it is gone: %w", errors.Join(err, fs.ErrNotExist))
		}
		return nil
	})
	if err != nil {
		dir.Close()
		return nil, errs.New(errs.KindOf(err), "make a tmpfs for the service (%s): %w", k.Options, err)
	}
	return dir, nil
}

// Limit sets tmpfs n to its original size.
func (p TmpfsPlace) Limit(n int, k TmpfsKind) error {
	size := limits(k.Options, 1, false)
	if size == "" {
		return nil
	}
	err := mounts.Inside(p.Pid, func() error {
		return unix.Mount("", TmpfsPath(p.Dir, n), "", unix.MS_REMOUNT|unix.MS_NOSUID, size)
	})
	return errs.WrapAs(errs.Failed, err, "give a tmpfs of the service its size (%s)", size)
}

// UsedIn returns the bytes used by the tmpfs at dir.
func UsedIn(dir *os.File) int64 {
	var fs unix.Statfs_t
	if unix.Fstatfs(int(dir.Fd()), &fs) != nil {
		return 0
	}
	return used(fs)
}

// Leave unmounts all staged mounts. A restored tree keeps its own.
func (p TmpfsPlace) Leave() error {
	return mounts.Inside(p.Pid, func() (all error) {
		for n := range MaxTmpfs {
			all = errors.Join(all, unmount(TmpfsPath(p.Dir, n)))
		}
		return all
	})
}

// unmount unmounts what is there, if anything is.
func unmount(at string) error {
	err := unix.Unmount(at, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	return errs.Except(err, unix.EINVAL, unix.ENOENT)
}

// limits multiplies the tmpfs options size and nr_inodes by times. It keeps the remaining options only if others is
// set. A copy that is updated step by step may briefly need more space than it does before and after.
func limits(options string, times int64, others bool) string {
	var all []string
	for o := range strings.SplitSeq(options, ",") {
		key, value, _ := strings.Cut(o, "=")
		if key != "size" && key != "nr_inodes" {
			if others && o != "" {
				all = append(all, o)
			}
			continue
		}
		number := strings.TrimRight(value, "k")
		if n, err := strconv.ParseInt(number, 10, 64); err == nil && n < 1<<50 {
			value = strconv.FormatInt(n*times, 10) + value[len(number):]
		}
		all = append(all, key+"="+value)
	}
	return strings.Join(all, ",")
}
