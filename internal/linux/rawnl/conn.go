// Package rawnl sends the netlink requests for which the typed libraries have no call, and encodes and decodes their
// attributes. Start with Conn.Send and Attrs. For links, addresses and routes use github.com/vishvananda/netlink, and for
// nftables rules use package nft.
//
// It is written by hand, not on github.com/mdlayher/netlink, for two reasons. Most callers run while a workload is frozen,
// and that library registers each socket with the poller, peeks at each datagram before reading it and copies each
// attribute; BenchmarkDump compares the two. And copying a network namespace needs to know which message of a batch the
// kernel rejected, which the library does not report.
package rawnl

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// Conn is a netlink socket for requests to the kernel. The kernel handles a request within the system call that sends it,
// so a Conn never waits for an answer. It is used by one goroutine at a time.
type Conn struct{ fd int }

// bufferSize is more than the largest datagram that the kernel makes for a dump.
const bufferSize = 64 << 10

var buffers = sync.Pool{New: func() any { return new([bufferSize]byte) }}

// Dial opens a netlink socket in the calling thread's network namespace.
func Dial(protocol int) (*Conn, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_CAP_ACK, 1) // else an error quotes the whole request
	return &Conn{fd}, nil
}

// Close closes the socket, unless it is closed already. Closing a netfilter socket can block: see package nft.
func (c *Conn) Close() {
	if c.fd >= 0 {
		unix.Close(c.fd)
		c.fd = -1
	}
}

// Message is a netlink message. Body is what follows struct nlmsghdr.
type Message struct {
	Type, Flags uint16
	Body        []byte
}

// Error is the kernel's rejection of a message.
type Error struct {
	Index int // the message's position among the arguments of Send
	Errno unix.Errno
}

func (e Error) Error() string { return e.Errno.Error() }
func (e Error) Unwrap() error { return e.Errno }

// ErrInterrupted means that objects changed while they were dumped (NLM_F_DUMP_INTR). It comes with all the answers, in
// which an object may be missing or repeated.
var ErrInterrupted = errors.New("it keeps changing")

// Send sends requests in one datagram and returns the bodies of the answers. If the kernel rejects any, the error is an
// Error for the first.
func (c *Conn) Send(all ...Message) (answers [][]byte, err error) {
	size := 0
	for _, m := range all {
		size += unix.NLMSG_HDRLEN + Align(len(m.Body))
	}
	b := make([]byte, 0, size)
	for i, m := range all {
		b = binary.NativeEndian.AppendUint32(b, uint32(unix.NLMSG_HDRLEN+len(m.Body)))
		b = binary.NativeEndian.AppendUint16(b, m.Type)
		b = binary.NativeEndian.AppendUint16(b, m.Flags|unix.NLM_F_REQUEST)
		b = binary.NativeEndian.AppendUint32(b, uint32(i)) // the sequence number, which an error repeats
		b = binary.NativeEndian.AppendUint32(b, 0)         // the sender's port
		b = appendPadded(b, m.Body)
	}
	if len(b) > bufferSize {
		_ = unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, len(b)+4096) // else the send fails
	}
	if err := unix.Sendto(c.fd, b, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return nil, err
	}
	return c.receive()
}

// receive reads until the socket is empty. During a dump, each read makes the kernel queue the next part.
func (c *Conn) receive() (answers [][]byte, rejected error) {
	buffer := buffers.Get().(*[bufferSize]byte)
	defer buffers.Put(buffer)
	interrupted := false
	for {
		n, err := unix.Read(c.fd, buffer[:])
		if errors.Is(err, unix.EAGAIN) {
			break
		}
		if err != nil {
			return nil, err
		}
		for b := slices.Clone(buffer[:n]); len(b) >= unix.NLMSG_HDRLEN; {
			size := int(Uint32(b))
			if size < unix.NLMSG_HDRLEN || size > len(b) {
				return nil, unix.EMSGSIZE
			}
			kind, flags, body := binary.NativeEndian.Uint16(b[4:]), binary.NativeEndian.Uint16(b[6:]), b[unix.NLMSG_HDRLEN:size:size]
			interrupted = interrupted || flags&unix.NLM_F_DUMP_INTR != 0
			switch code := -int32(Uint32(body)); {
			case rejected != nil:
			case kind != unix.NLMSG_ERROR && kind != unix.NLMSG_DONE:
				answers = append(answers, body)
			case code > 0:
				rejected = Error{int(Uint32(b[8:])), unix.Errno(code)}
			}
			b = b[min(Align(size), len(b)):]
		}
	}
	if rejected == nil && interrupted {
		return answers, ErrInterrupted
	}
	return answers, rejected
}

// Dump lists objects. It starts again if they change meanwhile, and returns ErrInterrupted after ten tries.
func (c *Conn) Dump(kind uint16, request []byte) (all [][]byte, err error) {
	for range 10 {
		if all, err = c.Send(Message{kind, unix.NLM_F_DUMP, request}); !errors.Is(err, ErrInterrupted) {
			break
		}
	}
	return all, err
}

// DumpOnce lists objects in one pass, for callers that do not mind if some come or go meanwhile.
func (c *Conn) DumpOnce(kind uint16, request []byte) ([][]byte, error) {
	all, err := c.Send(Message{kind, unix.NLM_F_DUMP, request})
	if errors.Is(err, ErrInterrupted) {
		err = nil
	}
	return all, err
}

// Get sends a request for one object, and returns the body of the answer, or nil if there is none.
func (c *Conn) Get(kind uint16, request []byte) ([]byte, error) {
	all, err := c.Send(Message{kind, 0, request})
	if err != nil || len(all) == 0 {
		return nil, err
	}
	return all[0], nil
}

// Do sends a request that changes something. It needs no NLM_F_ACK: the kernel always answers a failure.
func (c *Conn) Do(kind, flags uint16, body []byte) error {
	_, err := c.Send(Message{kind, flags, body})
	return err
}
