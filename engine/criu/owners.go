package criu

import (
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/taskstate"
	"drover/internal/errs"
	"drover/internal/linux/proc"
)

const ownerIsThread = 0 // F_OWNER_TID

// saveThreadOwners moves the owners of files that are threads from CRIU's images into taskstate.OwnersImage. It refuses an
// open file in a thread's directory of /proc.
func saveThreadOwners(root int, images string) error {
	owners, odd, err := image.TakeThreadOwners(images, func(path string) bool { return taskstate.IsThreadFile(root, path) })
	if err != nil {
		return err
	}
	if cause := taskstate.ThreadFile; len(odd) > 0 {
		return errs.New(errs.Refused, "dump pid %d: a process %s%s: %w", root, cause.Detail, odd[0], engine.ErrMoment).WithNext("%s", cause.Fix)
	}
	return saveList(images, taskstate.OwnersImage, owners)
}

// restoreThreadOwners gives the files of a rebuilt tree the owners that saveThreadOwners has taken.
func restoreThreadOwners(root int, images string) error {
	owners, err := loadList[image.ThreadOwner](images, taskstate.OwnersImage)
	if err != nil || len(owners) == 0 {
		return err
	}
	onHost := map[int]int{}
	for _, t := range stoppedThreads(proc.Below(root)) {
		onHost[t.innerTid] = t.tid
	}
	m, err := membersOf(root, images)
	for _, o := range owners {
		err = errors.Join(err, m.with(o.File, func(fd int) error {
			return setOwner(fd, onHost[o.Tid], image.FileOwner{Kind: ownerIsThread, Pid: o.Tid, UID: o.UID, EUID: o.EUID})
		}))
	}
	return errs.WrapAs(errs.Failed, err, "restore: give its files their owners")
}

// setOwner gives a file its owner, whose id on this host is onHost. The kernel notes the caller's user ids, so a thread that
// has those of the source makes the call.
func setOwner(fd, onHost int, o image.FileOwner) error {
	if onHost == 0 {
		return fmt.Errorf("its owner, thread %d, is not in the service", o.Pid)
	}
	return onDoomedThread([]func() error{func() error {
		const unchanged = ^uintptr(0)
		owner := struct{ kind, tid int32 }{int32(o.Kind), int32(onHost)}
		_, _, e := unix.RawSyscall(unix.SYS_SETRESUID, uintptr(o.UID), uintptr(o.EUID), unchanged) // unix.Setresuid changes all threads
		if e == 0 {
			_, _, e = unix.Syscall(unix.SYS_FCNTL, uintptr(fd), unix.F_SETOWN_EX, uintptr(unsafe.Pointer(&owner)))
		}
		if e != 0 {
			return fmt.Errorf("make thread %d its owner: %w", o.Pid, e)
		}
		return nil
	}})
}
