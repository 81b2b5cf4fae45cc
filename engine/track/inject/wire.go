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

	"drover/internal/fdpass"
)

// What crosses the socket (SOCK_SEQPACKET, JSON, one packet a message): a request with the process's pidfd beside it, then its answer;
// before that, if a userfaultfd was made, the same with it. Both ends are one program.
type (
	request struct {
		Pid   int  `json:"pid"`
		Close *int `json:"close,omitempty"` // this descriptor of the process
		// Foothold is where a page of code is to be mapped.
		Foothold uint64 `json:"foothold,omitempty"`
		// Filter is a seccomp filter for the process. Nothing asks only for an answer. With none of these, a userfaultfd
		// is to be made.
		Filter  []byte `json:"filter,omitempty"`
		Nothing bool   `json:"nothing,omitempty"`
	}
	answer struct {
		Number  int           `json:"number"`
		Stopped time.Duration `json:"stopped_ns"`
		Error   string        `json:"error,omitempty"`
		Is      []int         `json:"is,omitempty"` // which of known the error is
	}
)

const (
	maxMessage = 8 << 10 // bytes
	maxError   = 1 << 10 // of them, before they are quoted
)

// known are the errors that whoever asks may look for.
var known = []error{ErrMachine, ErrForeign, ErrSeccomp, ErrTrapped, ErrStuck, ErrEntry, unix.ESRCH, fs.ErrNotExist, ErrTaken}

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

// remoteError is an error that another process had.
type remoteError struct {
	message string
	is      []error
}

func (e *remoteError) Error() string   { return e.message }
func (e *remoteError) Unwrap() []error { return e.is }

// send writes one message, with a descriptor beside it unless that is negative.
func send(c *net.UnixConn, v any, fd int) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if fd < 0 {
		return fdpass.Send(c, b)
	}
	return fdpass.Send(c, b, fd)
}

// receive reads one message. The descriptor beside it, -1 if there is none, is the caller's; io.EOF means that nobody is there any more.
func receive(c *net.UnixConn, v any) (fd int, err error) {
	p, err := fdpass.Receive(c, make([]byte, maxMessage), 1)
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
