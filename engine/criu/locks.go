package criu

import (
	"bytes"
	"context"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/inject"
	"drover/internal/errs"
	"drover/internal/linux/proc"
)

// A process loses its POSIX locks on a file when it closes any descriptor of that file. CRIU sets the locks, and then
// opens, maps and closes the files that the process maps (restore_one_alive_task in criu/cr-restore.c). SQLite in WAL
// mode, LMDB and tdb all lock a file that they map.

// relock makes the processes of a held tree take again the locks that they lack. pids maps those of the images.
func (e *Engine) relock(ctx context.Context, pids map[int]int, all []image.Lock) (err error) {
	byDescriptor := map[image.Descriptor][]inject.Lock{}
	for _, l := range all {
		byDescriptor[l.Descriptor] = append(byDescriptor[l.Descriptor], inject.Lock{FD: l.FD, Type: l.Type, Start: l.Start, Len: l.Len})
	}
	lacking := map[int][]inject.Lock{}
	for d, locks := range byDescriptor {
		if posixLocks(pids[d.Pid], d.FD) < len(locks) {
			lacking[d.Pid] = append(lacking[d.Pid], locks...)
		}
	}
	if len(lacking) > 0 && !inject.Supported { // the doctor refuses a move; a checkpoint must still be restored
		e.log.Warn("processes have lost their POSIX locks on files that they map; only x86-64 and arm64 restore them", "processes", len(lacking))
		return nil
	}
	var injector *inject.Injector
	for inner, locks := range lacking {
		if injector == nil {
			if injector, err = e.startInjector(); err == nil {
				defer injector.Close()
			}
		}
		if err == nil {
			err = lockIn(ctx, injector, pids[inner], locks)
		}
		if err != nil {
			return errs.New(errs.Refused, "restore: process %d cannot get its file locks back: %w: %w", inner, engine.ErrConflict, err).
				WithNext("end the program on this host that has locked the same file; `lslocks` names it")
		}
	}
	return nil
}

// posixLocks counts the POSIX locks that a process holds through a descriptor.
func posixLocks(pid, fd int) (n int) {
	for line := range proc.FDInfoLines(pid, fd) {
		n += bytes.Count(line, []byte(": POSIX "))
	}
	return n
}

func lockIn(ctx context.Context, i *inject.Injector, pid int, locks []inject.Lock) error {
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pidfd)
	return i.Lock(ctx, pid, pidfd, locks)
}
