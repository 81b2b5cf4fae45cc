// Package freezer shares a cgroup's one freezer between holds (dumps, migrations, throttling) and a lease, which is a
// time-limited permission to run. A tree runs only if nothing holds it and its lease, if it has one, has not ended.
// Neither side undoes the other's freeze.
//
// The state is in extended attributes of the cgroup, so all processes see it and it outlives them. Thawing takes a
// lock. Freezing does not wait for it, because the process that has the lock may hang.
package freezer

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// attr is an extended attribute of a cgroup. A cgroup without a lease has none of them.
type attr string

const (
	deadline attr = "trusted.drover.lease"   // the lease's end by Now, in nanoseconds
	held     attr = "trusted.drover.held"    // Hold has frozen it
	paused   attr = "trusted.drover.paused"  // the lease's end has frozen it
	dumping  attr = "trusted.drover.dumping" // "ROOT CRIU": the pids of the tree's root and of the CRIU that has stopped the tree
)

func (a attr) get(cgroup string) string {
	var b [32]byte
	n, err := unix.Getxattr(cgroup, string(a), b[:])
	if err != nil {
		return ""
	}
	return string(b[:n])
}

func (a attr) set(cgroup, value string) error {
	return os.NewSyscallError("set "+string(a), unix.Setxattr(cgroup, string(a), []byte(value), 0))
}

func (a attr) remove(cgroup string) error {
	if err := unix.Removexattr(cgroup, string(a)); !errors.Is(err, unix.ENODATA) {
		return os.NewSyscallError("remove "+string(a), err)
	}
	return nil
}

// Left returns the time left on a cgroup's lease. It is 0 or negative if the lease has expired.
func Left(cgroup string) (left time.Duration, leased bool) {
	until, err := strconv.ParseInt(deadline.get(cgroup), 10, 64)
	return time.Duration(until) - Now(), err == nil
}

// Lapsed reports whether a cgroup has a lease that has ended.
func Lapsed(cgroup string) bool {
	left, leased := Left(cgroup)
	return leased && left <= 0
}

// Frozen reports whether a freeze of the cgroup has been requested.
func Frozen(cgroup string) bool {
	f, err := os.Open(filepath.Join(cgroup, "cgroup.freeze"))
	if err != nil {
		return false
	}
	defer f.Close()
	var b [1]byte // the file is "0\n" or "1\n"
	n, _ := f.Read(b[:])
	return n == 1 && b[0] == '1'
}

// Hold freezes a cgroup until Release. No task runs user code once it returns.
func Hold(cgroup string) error {
	leased := deadline.get(cgroup) != "" // checked again below: a lease may be dropped or begin during the write
	if err := write(cgroup, "1"); err != nil || !leased && deadline.get(cgroup) == "" {
		return err
	}
	return locked(cgroup, 0, func() error { return errors.Join(held.set(cgroup, "1"), write(cgroup, "1")) })
}

// Release ends a hold. If the lease has ended, the cgroup stays frozen until the lease is renewed.
func Release(cgroup string) error {
	if deadline.get(cgroup) == "" && held.get(cgroup) == "" {
		return write(cgroup, "0")
	}
	return locked(cgroup, 0, func() error {
		return errors.Join(paused.set(cgroup, "1"), held.remove(cgroup), resumeLocked(cgroup))
	})
}

// SetLease lets a cgroup run until Now reaches until. The caller calls Enforce next.
func SetLease(cgroup string, until time.Duration) error {
	return deadline.set(cgroup, strconv.FormatInt(int64(until), 10))
}

// DropLease lets a cgroup run without a lease, unless it is held. A cgroup that is gone is no error.
func DropLease(cgroup string) error {
	return unlessGone(locked(cgroup, unix.LOCK_NB, func() error {
		// The deadline goes last: as long as it is there, Hold takes the lock.
		return errors.Join(SetLease(cgroup, math.MaxInt64), resumeLocked(cgroup), deadline.remove(cgroup))
	}))
}

// Enforce freezes a cgroup whose lease has ended, and thaws one whose lease was renewed since. It never waits for
// another process. Any number of processes may call it at any time.
func Enforce(cgroup string) error {
	var err error
	if Lapsed(cgroup) {
		err = pause(cgroup)
	}
	if !Lapsed(cgroup) && paused.get(cgroup) != "" {
		err = locked(cgroup, unix.LOCK_NB, func() error { return resumeLocked(cgroup) })
	}
	if errors.Is(err, unix.EWOULDBLOCK) { // the next call thaws it
		return nil
	}
	return unlessGone(err)
}

// pause freezes a cgroup whose lease has expired. It leaves an already frozen cgroup to whoever froze it.
func pause(cgroup string) error {
	if Frozen(cgroup) || inDump(cgroup) {
		return nil
	}
	// Set the mark before the freeze in case of a crash, and again after it in case a renewal has removed it.
	return errors.Join(paused.set(cgroup, "1"), write(cgroup, "1"), paused.set(cgroup, "1"))
}

// resumeLocked thaws a cgroup that has the paused mark, provided its lease is valid again and nothing holds it.
func resumeLocked(cgroup string) error {
	if Lapsed(cgroup) || held.get(cgroup) != "" || paused.get(cgroup) == "" {
		return nil
	}
	// pause takes no lock, so a concurrent call may freeze the cgroup after the first write and then lose its paused
	// mark. The second write undoes such a freeze.
	err := errors.Join(write(cgroup, "0"), paused.remove(cgroup), write(cgroup, "0"))
	if Lapsed(cgroup) {
		return pause(cgroup)
	}
	return err
}

// BeginDump notes that CRIU has stopped the whole tree with that root, and is about to run its own code in it. That
// code must not be frozen: CRIU would hang, and killing it would then kill the tree. So Enforce leaves the tree alone
// until EndDump, or until CRIU detaches. BeginDump returns false if the lease has expired; the dump must then stop.
func BeginDump(cgroup string, root int) bool {
	if deadline.get(cgroup) == "" {
		return true
	}
	return dumping.set(cgroup, traced(root)) == nil && !Lapsed(cgroup)
}

// EndDump ends what BeginDump began. It may be repeated.
func EndDump(cgroup string) {
	if dumping.get(cgroup) != "" {
		_ = errors.Join(dumping.remove(cgroup), Enforce(cgroup)) // Enforce is called periodically, and tries again
	}
}

func inDump(cgroup string) bool {
	mark := dumping.get(cgroup)
	root, _, ok := strings.Cut(mark, " ")
	pid, _ := strconv.Atoi(root)
	return ok && mark == traced(pid)
}

// traced returns "PID TRACER", or "-" for a process that has no tracer.
func traced(pid int) string {
	if tracer := proc.Status(pid).Int("TracerPid"); tracer != 0 {
		return fmt.Sprintf("%d %d", pid, tracer)
	}
	return "-"
}

// locked calls f with the cgroup's lock held. The lock is a flock on cgroup.kill, the only file of a cgroup that not
// every user can open.
func locked(cgroup string, flags int, f func() error) error {
	lock, err := os.OpenFile(filepath.Join(cgroup, "cgroup.kill"), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|flags); err != nil {
		return fmt.Errorf("lock cgroup %s: %w", cgroup, err)
	}
	defer unix.Flock(int(lock.Fd()), unix.LOCK_UN) //nolint:errcheck // a child that is just being forked has the file too
	return f()
}

func write(cgroup, value string) error {
	return osfile.Set(filepath.Join(cgroup, "cgroup.freeze"), value)
}

func unlessGone(err error) error {
	return errs.Except(err, fs.ErrNotExist, unix.ENODEV)
}
