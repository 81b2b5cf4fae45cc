package filelock

import (
	"errors"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// ErrIrregular means that a file was not opened because it is no regular one. A FIFO's other end or a device's driver
// would notice an open.
var ErrIrregular = errors.New("it is no regular file")

// Opener opens regular files for reading, without breaking a write lease of certain processes. It may be used by
// several goroutines. A nil Opener ignores leases.
//
// The kernel cannot open a file without breaking its write lease, so an Opener duplicates the holder's descriptor
// instead. A lease that is taken just before an open is still broken.
type Opener struct {
	pids   func() []int
	frozen bool

	mu    sync.Mutex
	open  map[file][]descriptor // nil until it is needed
	until time.Time             // when open is stale, unless the processes are frozen
}

// staleAfter is how long a list of descriptors is used, in multiples of the time that it took to make.
const staleAfter = 10

// Sparing returns an Opener that preserves the leases of the running processes that pids lists.
func Sparing(pids func() []int) *Opener { return &Opener{pids: pids} }

// SparingFrozen returns an Opener that lists the processes' descriptors at most once.
func SparingFrozen(pids func() []int) *Opener { return &Opener{pids: pids, frozen: true} }

// File is a file that is open for reading.
type File struct {
	*os.File
	// Shared says that the file is a duplicate of the lease holder's descriptor. Read it only with ReadAt, because the
	// holder shares its offset. Do not map it, and close it soon: the lease lasts as long as the file is open.
	Shared bool
}

// Open opens the file at a path, which may be a link in /proc.
func (o *Opener) Open(path string) (File, error) {
	held, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return File{}, &os.PathError{Op: "open", Path: path, Err: err}
	}
	defer unix.Close(held)
	return o.Reopen(held, path)
}

// Reopen opens the file of an O_PATH descriptor for reading, under the given name. Reading does not change the access
// time, unless the result is Shared.
func (o *Opener) Reopen(held int, name string) (File, error) {
	id, regular := identify(held, "")
	if !regular {
		return File{}, &os.PathError{Op: "open", Path: name, Err: ErrIrregular}
	}
	const tries = 3 // a lease may come or go meanwhile
	for try := range tries {
		var fd int
		var err error
		lease, leased := leaseOn(id, o.descriptors(id, try > 0))
		if leased {
			fd, err = lease.duplicate()
		} else {
			fd, err = openAgain(held)
		}
		switch {
		case err == nil:
			return File{os.NewFile(uintptr(fd), name), leased}, nil
		case !errors.Is(err, unix.EWOULDBLOCK):
			return File{}, errs.New(errs.KindOf(err), "open %s: %w", name, err)
		}
	}
	return File{}, errs.New(errs.Conflict, "open %s: another process has a lease on it", name).
		WithNext("try again; `lslocks` names the process")
}

// descriptors returns the processes' descriptors for a file. It uses a cached list, unless the list is stale or anew is
// set.
func (o *Opener) descriptors(id file, anew bool) []descriptor {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if begun := time.Now(); o.open == nil || anew || !o.frozen && begun.After(o.until) {
		o.open = openFiles(o.pids())
		o.until = time.Now().Add(staleAfter * time.Since(begun))
	}
	return o.open[id]
}

func openAgain(held int) (int, error) {
	const flags = unix.O_RDONLY | unix.O_NONBLOCK | unix.O_CLOEXEC
	link := osfile.FDPath(held)
	fd, err := unix.Open(link, flags|unix.O_NOATIME, 0)
	if errors.Is(err, unix.EPERM) { // only for its owner, or with CAP_FOWNER
		return unix.Open(link, flags, 0)
	}
	return fd, err
}

// duplicate copies the lease holder's descriptor. It fails with EWOULDBLOCK if the holder has closed it meanwhile.
func (l Lease) duplicate() (int, error) {
	if why := l.Unreadable(); why != "" {
		return -1, errs.New(errs.Refused, "process %d has a write lease on it, and %s", l.Pid, why).WithNext("%s", LeaseFix)
	}
	fd := -1
	process, err := unix.PidfdOpen(l.Pid, 0)
	if err == nil {
		fd, err = unix.PidfdGetfd(process, l.fd, 0)
		unix.Close(process)
	}
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EBADF) {
		return -1, unix.EWOULDBLOCK
	}
	if err != nil {
		return -1, err
	}
	if id, _ := identify(fd, ""); id != l.file {
		unix.Close(fd)
		return -1, unix.EWOULDBLOCK
	}
	return fd, nil
}
