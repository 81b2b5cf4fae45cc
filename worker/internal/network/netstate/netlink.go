package netstate

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// conn is a netlink socket. The kernel handles a request while it is sent, so nothing here waits.
type conn struct {
	fd     int
	buffer []byte
}

// dial opens a netlink socket in the calling thread's network namespace.
func dial(protocol int) (*conn, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
	if err != nil {
		return nil, fmt.Errorf("open a netlink socket: %w", err)
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_CAP_ACK, 1) // else an error quotes the whole request
	return &conn{fd: fd, buffer: make([]byte, 64<<10)}, nil
}

func (c *conn) close() { unix.Close(c.fd) }

// closeLater closes a netfilter socket outside the blackout, for the reason that package nft gives.
func (c *conn) closeLater() { time.AfterFunc(50*time.Millisecond, c.close) }

// message is a netlink message without its header.
type message struct {
	Type  uint16 `json:"type"`
	Body  []byte `json:"body"`
	flags uint16
}

// refusal is the kernel's error for the message at an index of those that were sent together.
type refusal struct {
	index int
	errno unix.Errno
}

func (r refusal) Error() string { return r.errno.Error() }
func (r refusal) Unwrap() error { return r.errno }

var errInterrupted = errors.New("it keeps changing")

// send sends messages together and returns the bodies of the answers.
func (c *conn) send(all ...message) (answers [][]byte, err error) {
	var b []byte
	for i, m := range all {
		b = binary.NativeEndian.AppendUint32(b, uint32(unix.NLMSG_HDRLEN+len(m.Body)))
		b = binary.NativeEndian.AppendUint16(binary.NativeEndian.AppendUint16(b, m.Type), m.flags|unix.NLM_F_REQUEST)
		b = pad(m.Body, append(binary.NativeEndian.AppendUint32(b, uint32(i)), u32(0)...))
	}
	if len(b) > len(c.buffer) {
		_ = unix.SetsockoptInt(c.fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, len(b)+4096) // else the send fails
	}
	if err := unix.Sendto(c.fd, b, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return nil, err
	}
	return c.receive()
}

// receive reads all that is queued, and returns the first error in it.
func (c *conn) receive() (answers [][]byte, first error) {
	for {
		n, err := unix.Read(c.fd, c.buffer)
		if errors.Is(err, unix.EAGAIN) {
			return answers, first
		}
		if err != nil {
			return nil, err
		}
		for b := slices.Clone(c.buffer[:n]); len(b) >= unix.NLMSG_HDRLEN; {
			size := int(native(b))
			if size < unix.NLMSG_HDRLEN || size > len(b) {
				return nil, unix.EMSGSIZE
			}
			kind, flags, body := binary.NativeEndian.Uint16(b[4:]), binary.NativeEndian.Uint16(b[6:]), b[unix.NLMSG_HDRLEN:size:size]
			switch code := -int32(native(body)); {
			case first != nil:
			case flags&unix.NLM_F_DUMP_INTR != 0:
				first = errInterrupted
			case kind != unix.NLMSG_ERROR && kind != unix.NLMSG_DONE:
				answers = append(answers, body)
			case code > 0:
				first = refusal{int(native(b[8:])), unix.Errno(code)}
			}
			b = b[min(aligned(size), len(b)):]
		}
	}
}

// dump lists objects, again if they changed meanwhile.
func (c *conn) dump(kind uint16, request []byte) (all [][]byte, err error) {
	for range 10 {
		if all, err = c.send(message{kind, request, unix.NLM_F_DUMP}); !errors.Is(err, errInterrupted) {
			break
		}
	}
	return all, err
}

// do sends one request.
func (c *conn) do(kind, flags uint16, body []byte) error {
	_, err := c.send(message{kind, body, flags})
	return err
}

// attribute is a netlink attribute. Its kind includes the flag for nesting.
type attribute struct {
	kind  uint16
	value []byte
}

func (a attribute) is(kinds ...uint16) bool {
	return slices.Contains(kinds, a.kind&^(unix.NLA_F_NESTED|unix.NLA_F_NET_BYTEORDER))
}

// attributes is a list of attributes. Its methods leave it unchanged.
type attributes []attribute

// parse decodes attributes, up to the first that is cut short.
func parse(b []byte) (all attributes) {
	for len(b) >= unix.NLA_HDRLEN {
		size := int(binary.NativeEndian.Uint16(b))
		if size < unix.NLA_HDRLEN || size > len(b) {
			break
		}
		all = append(all, attribute{binary.NativeEndian.Uint16(b[2:]), b[unix.NLA_HDRLEN:size:size]})
		b = b[min(aligned(size), len(b)):]
	}
	return all
}

// split returns a copy of a body's fixed header, filled up if it is short, and the attributes after it.
func split(body []byte, size int) ([]byte, attributes) {
	header := make([]byte, size)
	return header, parse(body[copy(header, body):])
}

// after returns the attributes, encoded after a header.
func (all attributes) after(header []byte) []byte {
	b := slices.Clone(header)
	for _, a := range all {
		b = binary.NativeEndian.AppendUint16(b, uint16(unix.NLA_HDRLEN+len(a.value)))
		b = pad(a.value, binary.NativeEndian.AppendUint16(b, a.kind))
	}
	return b
}

// get returns the value at the end of a path through nested attributes, or nil.
func (all attributes) get(path ...uint16) []byte {
	for _, a := range all {
		if a.is(path[0]) && len(path) == 1 {
			return a.value
		} else if a.is(path[0]) {
			return parse(a.value).get(path[1:]...)
		}
	}
	return nil
}

func (all attributes) text(path ...uint16) string {
	return strings.TrimRight(string(all.get(path...)), "\x00")
}

func (all attributes) only(kinds ...uint16) attributes {
	return slices.DeleteFunc(slices.Clone(all), func(a attribute) bool { return !a.is(kinds...) })
}

func (all attributes) without(kinds ...uint16) attributes {
	return slices.DeleteFunc(slices.Clone(all), func(a attribute) bool { return a.is(kinds...) })
}

func (all attributes) upTo(last uint16) attributes {
	return slices.DeleteFunc(slices.Clone(all), func(a attribute) bool { return a.kind&^unix.NLA_F_NESTED > last })
}

// with sets an attribute.
func (all attributes) with(kind uint16, value []byte) attributes {
	return append(all.without(kind), attribute{kind, value})
}

// nest sets an attribute that holds others.
func (all attributes) nest(kind uint16, inner attributes) attributes {
	return append(all.without(kind), attribute{kind | unix.NLA_F_NESTED, inner.after(nil)})
}

func aligned(n int) int { return (n + 3) &^ 3 }

// pad appends value to b, and zeros up to a multiple of four bytes.
func pad(value, b []byte) []byte {
	return append(append(b, value...), make([]byte, aligned(len(value))-len(value))...)
}

// u32 and native encode and decode a number as routing has them, be32 and big as netfilter has. A missing one is 0.
func u32(n uint32) []byte  { return binary.NativeEndian.AppendUint32(nil, n) }
func be32(n uint32) []byte { return binary.BigEndian.AppendUint32(nil, n) }

func native(b []byte) uint32 {
	if len(b) < 4 {
		return 0
	}
	return binary.NativeEndian.Uint32(b)
}

func big(b []byte) uint32 {
	if len(b) < 4 {
		return 0
	}
	return binary.BigEndian.Uint32(b)
}

func cString(s string) []byte { return append([]byte(s), 0) }

// isSet reports whether a one-byte attribute is there and not 0.
func isSet(b []byte) bool { return len(b) > 0 && b[0] != 0 }
