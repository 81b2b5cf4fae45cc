package mqueue

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/thread"
)

// Queue is a copy of a queue.
type Queue struct {
	Name        []byte    `json:"name"` // without the slash; it need not be text
	Unlinked    bool      `json:"unlinked,omitempty"`
	Mode        uint32    `json:"mode"`
	UID         uint32    `json:"uid"`
	GID         uint32    `json:"gid"`
	MaxMessages int64     `json:"max_messages"`
	MessageSize int64     `json:"message_size"`
	Messages    []Message `json:"messages,omitempty"` // in the order in which they are received
}

// Message is a message with its priority.
type Message struct {
	Priority uint32 `json:"priority"`
	Data     []byte `json:"data"`
}

// attributes is struct mq_attr.
type attributes struct {
	flags, maxMessages, messageSize, messages int64
	_                                         [4]int64
}

// Copy reads the queue at a path, and leaves Name for the caller to set. If the queue has messages, it calls peek,
// which works as Peek does.
func Copy(path string, peek func(fd int) ([]Message, error)) (q Queue, err error) {
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return q, err
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return q, err
	}
	a, err := attributesOf(fd)
	if err != nil {
		return q, err
	}
	q = Queue{Unlinked: st.Nlink == 0, Mode: st.Mode &^ unix.S_IFMT, UID: st.Uid, GID: st.Gid, MaxMessages: a.maxMessages, MessageSize: a.messageSize}
	if a.messages > 0 {
		q.Messages, err = peek(fd)
	}
	return q, err
}

func attributesOf(fd int) (a attributes, err error) {
	if _, _, e := unix.Syscall(unix.SYS_MQ_GETSETATTR, uintptr(fd), 0, uintptr(unsafe.Pointer(&a))); e != 0 {
		return a, e
	}
	return a, nil
}

// Peek returns the messages of a queue that is open without blocking. The kernel shows no message without taking it, so
// Peek takes all and puts them back. Nobody else may use the queue meanwhile, or wait for a notification of it.
func Peek(fd int) (all []Message, err error) {
	a, err := attributesOf(fd)
	if err != nil {
		return nil, err
	}
	for room := make([]byte, a.messageSize); int64(len(all)) < a.messages; {
		var priority uint32
		n, _, e := unix.Syscall6(unix.SYS_MQ_TIMEDRECEIVE, uintptr(fd), uintptr(unsafe.Pointer(&room[0])), uintptr(len(room)), uintptr(unsafe.Pointer(&priority)), 0, 0)
		if e != 0 {
			err = fmt.Errorf("take a message: %w", e)
			break
		}
		all = append(all, Message{priority, append([]byte{}, room[:n]...)})
	}
	return all, errors.Join(err, send(fd, all))
}

func send(fd int, messages []Message) error {
	for i, m := range messages {
		_, _, e := unix.Syscall6(unix.SYS_MQ_TIMEDSEND, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(m.Data))), uintptr(len(m.Data)), uintptr(m.Priority), 0, 0)
		if e != 0 {
			return fmt.Errorf("%d of its %d messages could not be put into it: %w", len(messages)-i, len(messages), e)
		}
	}
	return nil
}

// Make makes the queue in an IPC namespace, and returns it open.
func (q Queue) Make(ns *os.File) (f *os.File, err error) {
	name, err := unix.BytePtrFromString(string(q.Name))
	if err != nil {
		return nil, err
	}
	err = thread.Doomed(func() error { return unix.Setns(int(ns.Fd()), unix.CLONE_NEWIPC) }, func() error {
		fd, err := q.create(name)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENOSPC) { // the source had higher limits
			undo := q.raiseLimits()
			fd, err = q.create(name)
			undo()
		}
		if err != nil {
			return err
		}
		f = os.NewFile(uintptr(fd), string(q.Name))
		err = errors.Join(unix.Fchown(fd, int(q.UID), int(q.GID)), unix.Fchmod(fd, q.Mode), send(fd, q.Messages))
		if q.Unlinked || err != nil {
			if _, _, e := unix.Syscall(unix.SYS_MQ_UNLINK, uintptr(unsafe.Pointer(name)), 0, 0); e != 0 {
				err = errors.Join(err, e)
			}
		}
		return err
	})
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("make the POSIX message queue /%s: %w", q.Name, err)
	}
	return f, nil
}

// create makes the empty queue. It counts against its owner's RLIMIT_MSGQUEUE, as on the source: the kernel charges the
// calling thread's real user.
func (q Queue) create(name *byte) (int, error) {
	const keep = ^uintptr(0)
	was := unix.Getuid()
	if _, _, e := unix.RawSyscall(unix.SYS_SETRESUID, uintptr(q.UID), keep, keep); e != 0 {
		return -1, e
	}
	a := attributes{maxMessages: q.MaxMessages, messageSize: q.MessageSize}
	const flags = unix.O_RDWR | unix.O_CREAT | unix.O_EXCL | unix.O_NONBLOCK
	fd, _, e := unix.Syscall6(unix.SYS_MQ_OPEN, uintptr(unsafe.Pointer(name)), flags, 0, uintptr(unsafe.Pointer(&a)), 0, 0)
	_, _, _ = unix.RawSyscall(unix.SYS_SETRESUID, uintptr(was), keep, keep) // cannot fail: was is also the effective uid
	if e != 0 {
		return -1, e
	}
	return int(fd), nil
}

// raiseLimits raises the limits on message queues, for this process and the calling thread's IPC namespace, as far as
// it is allowed to. undo restores them.
func (q Queue) raiseLimits() (undo func()) {
	const maxQueues = 1 << 20
	before := map[string][]byte{}
	for name, value := range map[string]int64{"msg_max": q.MaxMessages, "msgsize_max": q.MessageSize, "queues_max": maxQueues} {
		path := "/proc/sys/fs/mqueue/" + name
		text, _ := os.ReadFile(path)
		if is, _ := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); is < value && os.WriteFile(path, fmt.Append(nil, value), 0) == nil {
			before[path] = text
		}
	}
	var bytes unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_MSGQUEUE, &bytes) // it fails only for an unknown resource
	if unix.Setrlimit(unix.RLIMIT_MSGQUEUE, &unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}) != nil {
		_ = unix.Setrlimit(unix.RLIMIT_MSGQUEUE, &unix.Rlimit{Cur: bytes.Max, Max: bytes.Max})
	}
	return func() {
		_ = unix.Setrlimit(unix.RLIMIT_MSGQUEUE, &bytes) // lowering is always allowed
		for path, text := range before {
			_ = os.WriteFile(path, text, 0) // it was written a moment ago
		}
	}
}
