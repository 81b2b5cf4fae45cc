package inject

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/calls"
	"drover/internal/linux/osfile"
)

// The protocol is JSON over SOCK_SEQPACKET, one message per packet, and both ends are the same binary. A request
// carries the process's pidfd. If it creates a descriptor, the answer is sent twice: first with the descriptor, then
// without.
type (
	request struct {
		Pid   int  `json:"pid"`
		Close *int `json:"close,omitempty"` // descriptor to close in the process
		// Foothold is the address at which to map an executable page.
		Foothold uint64 `json:"foothold,omitempty"`
		// Filter is a seccomp filter to install. Nothing requests only an answer. A request with only Pid set creates a
		// userfaultfd.
		Filter    []byte    `json:"filter,omitempty"`
		Locks     []Lock    `json:"locks,omitempty"`     // to take
		Semaphore bool      `json:"semaphore,omitempty"` // to create
		CopyFDs   *fdSource `json:"borrow,omitempty"`
		Nothing   bool      `json:"nothing,omitempty"`

		Enter         *Namespaces `json:"enter,omitempty"`
		Locate        []byte      `json:"locate,omitempty"` // a path
		Reap          bool        `json:"reap,omitempty"`
		DenyWriteExec *int        `json:"deny_write_exec,omitempty"`
		// TraceRestore comes with a file that has an Ushering, in place of the pidfd.
		TraceRestore bool `json:"usher,omitempty"`
		AwaitTracer  bool `json:"ushered,omitempty"`

		Watch bool          `json:"watch,omitempty"`
		Waits calls.Instant `json:"waits,omitempty"` // since then; the answer's descriptor is a file with them
		// Resume comes with a file that has a calls.Resumption, in place of the pidfd.
		Resume bool  `json:"resume,omitempty"`
		Peek   *peek `json:"peek,omitempty"`
		// SaveRegisters comes with a file that has a list of threads, in place of the pidfd. The answer's descriptor is a
		// file with their calls.Registers. PutRegisters comes with such a file.
		SaveRegisters bool `json:"save_registers,omitempty"`
		PutRegisters  bool `json:"put_registers,omitempty"`
		// Messages comes with a message queue, in place of the pidfd. The answer's descriptor is a file with them.
		Messages bool `json:"messages,omitempty"`
		// Stash comes with a file that has an image.Carried, in place of the pidfd.
		Stash      bool `json:"stash,omitempty"`
		AwaitStash bool `json:"await_stash,omitempty"`
		Install    bool `json:"install,omitempty"`
		Offer      bool `json:"offer,omitempty"`  // comes with a file that has a list of pids
		Disarm     bool `json:"disarm,omitempty"` // comes with one that has a list of epoll files
		Rings      bool `json:"rings,omitempty"`  // comes with one that has a list of RingOrder
		// TaskState comes with a file that has a list of TaskState, in place of the pidfd.
		TaskState bool `json:"task_state,omitempty"`
		// HideBacklog comes with a file that has a list of inodes, in place of the pidfd.
		HideBacklog bool `json:"hide_backlog,omitempty"`
		// The first step of Hidden comes with a file that has a hiding, in place of the pidfd. HideClones comes with one that has a
		// cloneOrder, Clone with one that has a socketOffer, and LinkFiller with a socket.
		Hidden     hiddenStep `json:"hidden,omitempty"`
		HideClones bool       `json:"hide_clones,omitempty"`
		LinkFiller bool       `json:"link_filler,omitempty"`
		Clone      bool       `json:"clone,omitempty"`
	}
	answer struct {
		Number  int           `json:"number"`
		Numbers []int         `json:"numbers,omitempty"` // of the copied descriptors
		Signals []byte        `json:"signals,omitempty"` // that were peeked at
		Stopped time.Duration `json:"stopped_ns"`
		Warning string        `json:"warning,omitempty"`
		Error   string        `json:"error,omitempty"`
		Is      []int         `json:"is,omitempty"` // indexes into known of the errors that Error wraps
	}
)

const (
	maxMessage = 8 << 10 // bytes
	maxError   = 1 << 10 // bytes of error text, before JSON quoting
)

// known lists the errors that errors.Is recognizes across the socket.
var known = []error{ErrMachine, ErrForeign, ErrSeccomp, ErrTrapped, ErrStuck, ErrEntry, unix.ESRCH, fs.ErrNotExist, ErrTaken, calls.ErrUnsaved}

func (a *answer) fail(err error) {
	a.Error = err.Error()
	a.Error = a.Error[:min(len(a.Error), maxError)]
	for i, k := range known {
		if errors.Is(err, k) {
			a.Is = append(a.Is, i)
		}
	}
}

func (a *answer) err() error {
	if a.Error == "" {
		return nil
	}
	e := &remoteError{message: a.Error}
	for _, i := range a.Is {
		if i >= 0 && i < len(known) {
			e.is = append(e.is, known[i])
		}
	}
	return e
}

// remoteError is an error reported by the injector process.
type remoteError struct {
	message string
	is      []error
}

func (e *remoteError) Error() string   { return e.message }
func (e *remoteError) Unwrap() []error { return e.is }

// send writes one message and attaches fd unless it is negative.
func send(c *net.UnixConn, v any, fd int) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if fd < 0 {
		return osfile.SendFDs(c, b)
	}
	return osfile.SendFDs(c, b, fd)
}

// receive reads one message and its descriptor, or -1. The caller owns the descriptor. io.EOF means that the peer is
// gone.
func receive(c *net.UnixConn, v any) (fd int, err error) {
	p, err := osfile.ReceiveFDs(c, make([]byte, maxMessage), 1)
	if err != nil {
		return -1, err
	}
	fd = -1
	if len(p.FDs) > 0 {
		fd = p.FDs[0]
		for _, extra := range p.FDs[1:] {
			unix.Close(extra)
		}
	}
	switch {
	case len(p.Data) == 0:
		err = io.EOF
	case p.Truncated:
		err = fmt.Errorf("a message of more than %d bytes", maxMessage)
	default:
		err = json.Unmarshal(p.Data, v)
	}
	if err != nil && fd >= 0 {
		unix.Close(fd)
		fd = -1
	}
	return fd, err
}
