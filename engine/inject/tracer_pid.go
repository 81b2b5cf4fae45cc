package inject

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/wait"
)

// freeWithin is how long the tracer waits for the pid Ushering.Outer to become free.
const freeWithin = 5 * time.Second

// giveOuterPid runs the interrupted CRIU up to the clone3 that creates the pid namespace, and changes the call's
// set_tid array from {1} to {1, Outer}. The clone3 fails if that pid is taken.
func (u *restoreTracer) giveOuterPid() error {
	if _, _, err := nextEvent(u.criu); err != nil {
		return err
	}
	t := &thread{tid: u.criu}
	args, err := t.toNewPidNamespace()
	if err != nil {
		return errors.Join(errors.New("CRIU has made no pid namespace"), err)
	}
	var r registers
	if err := r.read(u.criu); err != nil {
		return err
	}
	const setTidBytes = 16
	setTid := r.freeStack() - setTidBytes
	for at, value := range map[uint64]uint64{setTid: 1 | uint64(u.Outer)<<32, args + cloneSetTid: setTid, args + cloneSetTidSize: 2} {
		if _, err := unix.PtracePokeData(u.criu, uintptr(at), binary.LittleEndian.AppendUint64(nil, value)); err != nil {
			return err
		}
	}
	for begun := time.Now(); unix.Kill(u.Outer, 0) == nil; wait.For(100 * time.Microsecond) {
		if time.Since(begun) > freeWithin {
			return fmt.Errorf("pid %d is taken", u.Outer)
		}
	}
	delete(u.traced, u.criu)
	return t.detach()
}

// toNewPidNamespace runs a thread up to its next clone3 that has CLONE_NEWPID and one pid in set_tid, and returns the
// address of the arguments.
func (t *thread) toNewPidNamespace() (args uint64, err error) {
	for ; err == nil; err = t.step() {
		var flags, setTidSize uint64
		if args, err = t.toClone(); err != nil {
			break
		}
		if t.peek(args, &flags) && t.peek(args+cloneSetTidSize, &setTidSize) && flags&unix.CLONE_NEWPID != 0 && setTidSize == 1 {
			return args, nil
		}
	}
	return 0, err
}
