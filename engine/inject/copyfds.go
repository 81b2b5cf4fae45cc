package inject

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// fdSource names the descriptors FDs of a source process. From is the number of a pidfd for the source in the process
// that gets them.
type fdSource struct {
	From int   `json:"from"`
	FDs  []int `json:"fds"`
}

// maxFDsPerRequest is how many descriptors one message can pass (SCM_MAX_FD).
const maxFDsPerRequest = 253

// Borrow gives process pid copies of the descriptors fds of another process, and returns their numbers. from is the number,
// in process pid, of a pidfd for the other process.
//
// The injector sends them over a socket. Process pid cannot take them with pidfd_getfd(2): it may be in a pid namespace of
// its own, and some kernels then refuse that for a process outside, with EREMOTE.
func (i *Injector) Borrow(ctx context.Context, pid, pidfd, from int, fds []int) (numbers []int, err error) {
	for some := range slices.Chunk(fds, maxFDsPerRequest) {
		a, _, err := i.ask(ctx, request{Pid: pid, CopyFDs: &fdSource{from, some}}, pidfd)
		if err != nil {
			return nil, err
		}
		numbers = append(numbers, a.Numbers...)
	}
	return numbers, nil
}

func copyFDs(ctx context.Context, pid, pidfd int, l fdSource, a *answer) error {
	source, err := unix.PidfdGetfd(pidfd, l.From, 0)
	if err != nil {
		return fmt.Errorf("find the process that has the descriptors: %w", err)
	}
	defer unix.Close(source)
	var copies []int
	defer func() {
		for _, fd := range copies {
			unix.Close(fd)
		}
	}()
	for _, number := range l.FDs {
		fd, err := unix.PidfdGetfd(source, number, 0)
		if err != nil {
			return fmt.Errorf("copy descriptor %d: %w", number, err)
		}
		copies = append(copies, fd)
	}
	return inThread(ctx, pid, pidfd, func(t *thread) (err error) {
		a.Numbers, err = t.give(pid, copies)
		return err
	}, &a.Stopped)
}

// mayTakeFDs reports whether a process that CRIU is restoring can take descriptors from the injector with pidfd_getfd(2).
// See Borrow for why it may not. After an error the process must be killed.
func mayTakeFDs(pid int) (may bool, err error) {
	if proc.Namespace(pid, "pid") == proc.Namespace(proc.Self, "pid") {
		return true, nil
	}
	own, err := unix.PidfdOpen(os.Getpid(), 0)
	if err != nil {
		return false, err
	}
	defer unix.Close(own)
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return false, err
	}
	defer unix.Close(pidfd)
	err = inThread(context.Background(), pid, pidfd, func(t *thread) error {
		given, err := t.give(pid, []int{own})
		if err != nil {
			return err
		}
		taken, refused := t.call(unix.SYS_PIDFD_GETFD, uint64(given[0]), uint64(own), 0)
		if may = refused == nil; may {
			_, err = t.call(unix.SYS_CLOSE, uint64(taken))
		}
		_, closed := t.call(unix.SYS_CLOSE, uint64(given[0]))
		return errors.Join(err, closed)
	}, new(time.Duration))
	return may && err == nil, err
}

// give sends descriptors to the thread of process pid over a pair of sockets, and returns their numbers there.
func (t *thread) give(pid int, fds []int) (numbers []int, err error) {
	var pair uint64
	scratch := t.saved.freeStack() - 8
	if _, err := t.call(unix.SYS_SOCKETPAIR, unix.AF_UNIX, unix.SOCK_SEQPACKET, 0, scratch); err != nil || !t.peek(scratch, &pair) {
		return nil, errors.Join(errors.New("make a pair of sockets"), err)
	}
	sending, receiving := pair>>32, pair&0xffffffff
	defer func() {
		_, first := t.call(unix.SYS_CLOSE, sending)
		_, second := t.call(unix.SYS_CLOSE, receiving)
		err = errors.Join(err, first, second)
	}()
	ours, err := osfile.DuplicateFrom(pid, int(sending))
	if err != nil {
		return nil, err
	}
	defer unix.Close(ours)
	if err := unix.Sendmsg(ours, []byte{0}, unix.UnixRights(fds...), nil, unix.MSG_NOSIGNAL); err != nil {
		return nil, fmt.Errorf("pass descriptors: %w", err)
	}
	return t.receive(receiving, len(fds))
}

// rightsMessage is the memory for recvmsg in a thread. Its pointers are addresses there. It has no room for data.
type rightsMessage struct {
	Name, NameLen, Iov, IovLen, Control, ControlLen, Flags uint64 // struct msghdr
	Len                                                    uint64 // struct cmsghdr
	Level, Type                                            int32
	FDs                                                    [maxFDsPerRequest + 1]int32
}

// receive has the thread take a message with n descriptors from a socket, and returns their numbers.
func (t *thread) receive(socket uint64, n int) (numbers []int, err error) {
	var m rightsMessage
	memory := make([]byte, binary.Size(m))
	at, err := t.onStack(memory)
	if err != nil {
		return nil, err
	}
	m.Control, m.ControlLen = at+uint64(unsafe.Offsetof(m.Len)), uint64(unix.CmsgSpace(4*n))
	if _, err := binary.Encode(memory, binary.NativeEndian, m); err != nil {
		return nil, err
	}
	if err := t.writeMemory(at, memory); err != nil {
		return nil, err
	}
	if _, err := t.call(unix.SYS_RECVMSG, socket, at, unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC); err != nil {
		return nil, fmt.Errorf("receive descriptors: %w", err)
	}
	if _, err := binary.Decode(memory[:t.readMemory(at, memory)], binary.NativeEndian, &m); err != nil {
		return nil, err
	}
	if m.Type != unix.SCM_RIGHTS || m.Len != uint64(unix.CmsgLen(4*n)) {
		return nil, fmt.Errorf("not all of %d descriptors have arrived: %w", n, unix.EMFILE)
	}
	for _, fd := range m.FDs[:n] {
		numbers = append(numbers, int(fd))
	}
	return numbers, nil
}
