package criu

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// accounts replaces /proc/PID/smaps for CRIU with a file that is cheaper to produce. CRIU needs only the addresses and
// flags of the mappings, but the kernel visits every page to compute the other fields, while the tree is frozen. So
// CRIU starts in its own mount namespace, where a file is mounted over the smaps of each large process. drover writes
// those files once the tree is frozen.
type accounts struct {
	files map[int]*os.File // by pid
}

// flags returns the reader of mapping flags. The first call takes 10 ms or more, so it is made before the freeze.
var flags = sync.OnceValues(newVMFlagsReader)

// muchMemory is the resident size, in bytes, above which replacing a process's smaps pays off.
const muchMemory = 16 << 20

// newAccounts selects the processes whose smaps are replaced. It returns nil if CRIU should read the real files: no
// process is large, the kernel offers no other way to read the flags, or the tree has no mount namespace of its own. In
// the last case, CRIU in a new namespace would dump the host's as the tree's.
func newAccounts(t engine.Tree) *accounts {
	a := &accounts{files: map[int]*os.File{}}
	own := proc.Namespace(os.Getpid(), "mnt")
	for _, pid := range proc.Tree(t.Pid, t.Cgroup) {
		if proc.Namespace(pid, "mnt") == own {
			return nil
		}
		if proc.Status(pid).Bytes("VmRSS") > muchMemory {
			a.files[pid] = nil
		}
	}
	if len(a.files) == 0 {
		return nil
	}
	if _, err := flags(); err != nil {
		return nil
	}
	return a
}

// place is a directory that exists on every host. A tmpfs is mounted on it while the files are created, only in CRIU's
// mount namespace.
const place = "/run"

// prepare mounts the replacement files. It must run on the thread that starts CRIU. If a file cannot be mounted, CRIU
// reads the real smaps of that process.
func (a *accounts) prepare() error {
	mounted := unix.Unshare(unix.CLONE_NEWNS) == nil &&
		unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, "") == nil && // do not propagate mounts to this process
		unix.Mount("drover", place, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "mode=700") == nil
	for pid := range a.files {
		if mounted {
			a.files[pid] = cover(pid)
		}
		if a.files[pid] == nil {
			delete(a.files, pid)
		}
	}
	if !mounted {
		return nil
	}
	return unix.Unmount(place, unix.MNT_DETACH) // the mounts over smaps stay
}

// cover mounts an empty file over a process's smaps and returns it, or nil on failure.
func cover(pid int) *os.File {
	smaps := proc.Path(pid, "smaps")
	f, err := os.OpenFile(filepath.Join(place, strconv.Itoa(pid)), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return nil
	}
	if err := unix.Mount(f.Name(), smaps, "", unix.MS_BIND, ""); err != nil {
		f.Close()
		return nil
	}
	return f
}

// write fills the replacement files. The tree must be frozen.
func (a *accounts) write(hidden *hiddenTasks) error {
	return parallel.Each(slices.Collect(maps.Keys(a.files)), func(pid int) error {
		if hidden.hides(pid) {
			return nil
		}
		account, err := accountOf(pid)
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ESRCH) {
			return nil // it has ended
		}
		if err == nil {
			_, err = a.files[pid].WriteAt(account, 0)
		}
		if err != nil {
			return fmt.Errorf("describe the mappings of pid %d: %w", pid, err)
		}
		return nil
	})
}

// accountOf returns the smaps text of a process. It falls back to the real file if vmflags fails, for example on an
// unknown flag.
func accountOf(pid int) ([]byte, error) {
	if r, err := flags(); err == nil {
		if account, err := r.Account(pid); err == nil {
			return account, nil
		}
	}
	return os.ReadFile(proc.Path(pid, "smaps"))
}

// Close closes the files. It is idempotent.
func (a *accounts) Close() error {
	for _, file := range a.files {
		file.Close()
	}
	return nil
}
