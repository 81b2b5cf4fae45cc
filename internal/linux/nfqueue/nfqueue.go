// Package nfqueue reads netfilter queues, to which nft.ToQueue sends packets. Unlike the libraries for them, a Conn can be
// read until it is empty. It does not use package rawnl, because it must wait for packets.
//
// The kernel drops all queued packets of a network namespace whenever a base chain is removed there.
package nfqueue

import (
	"encoding/binary"
	"errors"
	"syscall"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// From include/uapi/linux/netfilter/nfnetlink_queue.h.
const (
	msgPacket, msgConfig, msgVerdictBatch            = 0, 2, 3
	attrHeader, attrVerdict, attrOutdev, attrPayload = 1, 2, 6, 10
	cfgCommand, cfgParams, cfgLength                 = 1, 2, 3
	cfgMask, cfgFlags, flagGSO                       = 4, 5, 4
	commandBind, copyMeta, copyPacket                = 1, 1, 2
)

// Verdict says what becomes of a queued packet.
type Verdict uint32

// The verdicts, from include/uapi/linux/netfilter.h.
const (
	Drop Verdict = iota
	Accept
)

// Conn is a socket that reads queues. Next must not be called concurrently.
type Conn struct {
	conn *netlink.Conn
	raw  syscall.RawConn
	buf  []byte
}

// Packet is a packet that waits for a verdict.
type Packet struct {
	Queue uint16
	ID    uint32
	Out   uint32 // index of the link that it leaves by
	Data  []byte // from the IP header on; nil unless the queue copies
}

func word(v uint32) []byte { return binary.BigEndian.AppendUint32(nil, v) }

func request(kind netlink.HeaderType, queue uint16, attributes ...netlink.Attribute) netlink.Message {
	data, _ := netlink.MarshalAttributes(attributes) // fails only for a wrong length
	return netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_QUEUE<<8 | kind, Flags: netlink.Request},
		Data:   append(word(uint32(queue)), data...),
	}
}

// Open connects in the calling thread's network namespace. Packets that do not fit the socket's buffer are dropped.
func Open(buffer int) (*Conn, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, err
	}
	c := &Conn{conn: conn, buf: make([]byte, 128<<10)}
	c.raw, err = conn.SyscallConn()
	if err = errors.Join(err, conn.SetReadBuffer(buffer), conn.SetOption(netlink.NoENOBUFS, true)); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Bind makes c the reader of a queue for length packets. With copies it gets their data as on the wire: cut to size, and
// with checksums. The error is EPERM if the queue has another reader.
func (c *Conn) Bind(queue uint16, length uint32, copies bool) error {
	mode, flags := byte(copyMeta), uint32(flagGSO)
	if copies {
		mode, flags = copyPacket, 0
	}
	m := request(msgConfig, queue,
		netlink.Attribute{Type: cfgCommand, Data: []byte{commandBind, 0, 0, 0}},
		netlink.Attribute{Type: cfgParams, Data: append(word(0xffff), mode)},
		netlink.Attribute{Type: cfgLength, Data: word(length)},
		netlink.Attribute{Type: cfgMask, Data: word(flagGSO)},
		netlink.Attribute{Type: cfgFlags, Data: word(flags)})
	m.Header.Flags |= netlink.Acknowledge
	_, err := c.conn.Send(m)
	for err == nil { // the rules may be there already, and packets come before the answer
		var b []byte
		if b, err = c.receive(); err == nil && typeOf(b) == unix.NLMSG_ERROR {
			if code := int32(binary.NativeEndian.Uint32(b[unix.NLMSG_HDRLEN:])); code != 0 {
				return unix.Errno(-code)
			}
			break
		}
	}
	return err
}

// Close drops the packets that wait, and returns once Watch no longer calls its function.
func (c *Conn) Close() { c.conn.Close() }

// Watch calls read whenever there are packets, and again while it returns true, until c is closed.
func (c *Conn) Watch(read func() (more bool)) {
	for err := error(nil); err == nil; {
		err = c.raw.Read(func(uintptr) bool { return read() })
	}
}

// receive returns the next message without waiting. It is valid until the next call.
func (c *Conn) receive() (b []byte, err error) {
	n := 0
	if closed := c.raw.Control(func(fd uintptr) { n, err = unix.Read(int(fd), c.buf) }); closed != nil {
		return nil, closed
	}
	return c.buf[:max(n, 0)], err
}

func typeOf(message []byte) uint16 { return binary.NativeEndian.Uint16(message[4:]) }

// Next returns the next packet without waiting, or false if there is none.
func (c *Conn) Next() (p Packet, ok bool) {
	for {
		b, err := c.receive()
		if err != nil {
			return p, false
		}
		if typeOf(b) != unix.NFNL_SUBSYS_QUEUE<<8|msgPacket { // such as the refusal of a verdict on an empty queue
			continue
		}
		attributes, err := netlink.UnmarshalAttributes(b[unix.NLMSG_HDRLEN+4:])
		if err != nil {
			continue
		}
		p.Queue = binary.BigEndian.Uint16(b[unix.NLMSG_HDRLEN+2:])
		for _, a := range attributes {
			switch a.Type {
			case attrHeader:
				p.ID = binary.BigEndian.Uint32(a.Data)
			case attrOutdev:
				p.Out = binary.BigEndian.Uint32(a.Data)
			case attrPayload:
				p.Data = a.Data // a copy
			}
		}
		return p, true
	}
}

// DecideUpTo gives a verdict on all packets of a queue up to an id. If it fails, the next one covers them.
func (c *Conn) DecideUpTo(queue uint16, v Verdict, id uint32) {
	_, _ = c.conn.Send(request(msgVerdictBatch, queue,
		netlink.Attribute{Type: attrVerdict, Data: append(word(uint32(v)), word(id)...)}))
}
