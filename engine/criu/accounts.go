package criu

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/internal/proc"
	"drover/engine/internal/vmflags"
)

// accounts give CRIU what it wants of the kernel's account of a process's mappings (smaps): where they are, and their flags. The kernel looks at
// every page for the rest, while the tree stands still. CRIU is started in a mount namespace of its own, in which a file lies over the smaps of
// each process with much memory. When the tree stands still, drover writes the file.
type accounts struct {
	files map[int]*os.File // by pid
}

// flags returns the reader of mappings' flags. The first call takes 10 ms and more, and is made while the tree runs.
var flags = sync.OnceValues(vmflags.New)

// muchMemory is from where on it pays, in bytes.
const muchMemory = 16 << 20

// newAccounts returns nil if CRIU is to read the kernel's accounts: none is long, the kernel has no other way, or the tree has no mount namespace of its own,
// which CRIU would then describe.
func newAccounts(t engine.Tree) *accounts {
	a := &accounts{files: map[int]*os.File{}}
	own := namespaceOf(os.Getpid(), "mnt")
	for _, pid := range proc.OfTree(t) {
		if namespaceOf(pid, "mnt") == own {
			return nil
		}
		if kib, _ := statusNumber(pid, "VmRSS"); kib<<10 > muchMemory {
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

// place is a directory of every host. A file system in memory lies over it while the files are made, in CRIU's mount namespace alone.
const place = "/run"

// prepare is for the thread from which CRIU is started. Where it cannot do all that it should, CRIU reads the kernel's accounts.
func (a *accounts) prepare() error {
	mounted := unix.Unshare(unix.CLONE_NEWNS) == nil &&
		unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, "") == nil && // else the namespace of this process would have the files, too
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
	return unix.Unmount(place, unix.MNT_DETACH) // what lies over smaps stays
}

// cover puts a file over a process's smaps, and returns it. Nil means that it is not there.
func cover(pid int) *os.File {
	smaps := filepath.Join("/proc", strconv.Itoa(pid), "smaps")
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

// write writes them, when the tree stands still.
func (a *accounts) write() error {
	for pid, file := range a.files {
		account, err := accountOf(pid)
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ESRCH) {
			continue // it has ended
		}
		if err == nil {
			_, err = file.WriteAt(account, 0)
		}
		if err != nil {
			return fmt.Errorf("describe the mappings of pid %d: %w", pid, err)
		}
	}
	return nil
}

// accountOf is the kernel's account where there is no other: of a flag that is not known.
func accountOf(pid int) ([]byte, error) {
	if r, err := flags(); err == nil {
		if account, err := r.Account(pid); err == nil {
			return account, nil
		}
	}
	return os.ReadFile(fmt.Sprintf("/proc/%d/smaps", pid))
}

// Close closes the files. It is idempotent.
func (a *accounts) Close() error {
	for _, file := range a.files {
		file.Close()
	}
	return nil
}
