package vital

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Forks are children that execute no other program. Each counts in its own memory how often it was asked.
type Forks struct {
	questions []int
	answers   int
	asked     uint64
}

// Fork starts n forks, which keep all descriptors but those in closed. They end with the calling thread, to which the
// goroutine must be locked.
func Fork(n int, closed ...int) (*Forks, error) {
	f := &Forks{}
	if n == 0 {
		return f, nil
	}
	var answers, question [2]int // the parent keeps all ends, so that a fork has no pipe of its own
	var mask unix.Sigset_t
	if err := errors.Join(unix.Pipe2(answers[:], unix.O_CLOEXEC), unix.PthreadSigmask(unix.SIG_BLOCK, &unix.Sigset_t{Val: [16]uint64{math.MaxUint64}}, &mask)); err != nil {
		return nil, err
	}
	defer unix.PthreadSigmask(unix.SIG_SETMASK, &mask, nil) //nolint:errcheck // the arguments are valid
	f.answers = answers[0]
	for range n {
		if err := unix.Pipe2(question[:], unix.O_CLOEXEC); err != nil {
			return nil, err
		}
		if errno := forkCounter(uintptr(question[0]), uintptr(answers[1]), closed); errno != 0 {
			return nil, fmt.Errorf("fork: %w", errno)
		}
		f.questions = append(f.questions, question[1])
	}
	return f, nil
}

// forkCounter returns only in the parent. Go's runtime does not work in the child, which therefore makes only raw calls.
//
//go:nosplit
//go:norace
func forkCounter(question, answer uintptr, closed []int) unix.Errno {
	if pid, _, errno := unix.RawSyscall6(unix.SYS_CLONE, uintptr(unix.SIGCHLD), 0, 0, 0, 0, 0); pid != 0 {
		return errno
	}
	_, _, _ = unix.RawSyscall(unix.SYS_PRCTL, unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0)
	for _, fd := range closed {
		_, _, _ = unix.RawSyscall(unix.SYS_CLOSE, uintptr(fd), 0, 0)
	}
	var count, room uint64
	for {
		_, _, _ = unix.RawSyscall(unix.SYS_READ, question, uintptr(unsafe.Pointer(&room)), 1) // a failure shows as a wrong count
		count++
		_, _, _ = unix.RawSyscall(unix.SYS_WRITE, answer, uintptr(unsafe.Pointer(&count)), 8)
	}
}

// Ask fails unless each fork has the right count. It waits for ever for one that has ended.
func (f *Forks) Ask() error {
	f.asked++
	for i, question := range f.questions {
		var answer [8]byte
		_, err := unix.Write(question, answer[:1])
		if err == nil {
			_, err = unix.Read(f.answers, answer[:])
		}
		if err != nil {
			return fmt.Errorf("ask fork %d: %w", i, err)
		}
		if count := binary.NativeEndian.Uint64(answer[:]); count != f.asked {
			return fmt.Errorf("fork %d has counted %d of %d questions", i, count, f.asked)
		}
	}
	return nil
}
