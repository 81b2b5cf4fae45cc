package heldoutput

import (
	"encoding/binary"
	"errors"
	"fmt"
	"syscall"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// The queues of a namespace.
const (
	segmentQueue  uint16 = 0xc115 + iota // outgoing TCP
	datagramQueue                        // other output
	inputQueue                           // incoming TCP
)

const (
	queueLength  = 1 << 16 // packets
	socketBuffer = 32 << 20
)

// From include/uapi/linux/netfilter/nfnetlink_queue.h and netfilter.h.
const (
	msgPacket, msgConfig, msgVerdictBatch            = 0, 2, 3
	attrHeader, attrVerdict, attrOutdev, attrPayload = 1, 2, 6, 10
	cfgCommand, cfgParams, cfgLength                 = 1, 2, 3
	cfgMask, cfgFlags, flagGSO                       = 4, 5, 4
	commandBind, copyMeta, copyPacket                = 1, 1, 2
	drop, accept                                     = 0, 1
)

// queues is a socket that reads the three queues. Unlike the libraries for them it can be read until it is empty, which
// a Mark needs. It does not use package rawnl, because it must wait for packets.
type queues struct {
	conn *netlink.Conn
	raw  syscall.RawConn
	buf  []byte
}

// queued is a packet that waits for a verdict.
type queued struct {
	queue uint16
	id    uint32
	segment
}

func word(v uint32) []byte { return binary.BigEndian.AppendUint32(nil, v) }

func request(kind netlink.HeaderType, queue uint16, attributes ...netlink.Attribute) netlink.Message {
	data, _ := netlink.MarshalAttributes(attributes) // fails only for a wrong length
	return netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_QUEUE<<8 | kind, Flags: netlink.Request},
		Data:   append(word(uint32(queue)), data...),
	}
}

// openQueues binds the queues of the calling thread's network.
func openQueues() (*queues, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, err
	}
	q := &queues{conn: conn, buf: make([]byte, 128<<10)}
	q.raw, err = conn.SyscallConn()
	err = errors.Join(err, conn.SetReadBuffer(socketBuffer), conn.SetOption(netlink.NoENOBUFS, true))
	if err == nil { // without flagGSO the kernel cuts segments to size and computes their checksums
		err = errors.Join(q.bind(segmentQueue, copyPacket, 0), q.bind(datagramQueue, copyMeta, flagGSO),
			q.bind(inputQueue, copyMeta, flagGSO))
	}
	if err != nil {
		q.close()
		return nil, fmt.Errorf("bind a netfilter queue: %w", err)
	}
	return q, nil
}

func (q *queues) bind(queue uint16, mode byte, flags uint32) error {
	m := request(msgConfig, queue,
		netlink.Attribute{Type: cfgCommand, Data: []byte{commandBind, 0, 0, 0}},
		netlink.Attribute{Type: cfgParams, Data: append(word(0xffff), mode)},
		netlink.Attribute{Type: cfgLength, Data: word(queueLength)},
		netlink.Attribute{Type: cfgMask, Data: word(flagGSO)},
		netlink.Attribute{Type: cfgFlags, Data: word(flags)})
	m.Header.Flags |= netlink.Acknowledge
	_, err := q.conn.Send(m)
	for err == nil { // the rules may be there already, and packets come before the answer
		var b []byte
		if b, err = q.receive(); err == nil && typeOf(b) == unix.NLMSG_ERROR {
			if code := int32(binary.NativeEndian.Uint32(b[unix.NLMSG_HDRLEN:])); code != 0 {
				return unix.Errno(-code)
			}
			break
		}
	}
	return err
}

func (q *queues) close() { q.conn.Close() }

// watch calls read whenever there are packets, and again while it returns true, until the socket is closed.
func (q *queues) watch(read func() (more bool)) {
	for err := error(nil); err == nil; {
		err = q.raw.Read(func(uintptr) bool { return read() })
	}
}

// receive returns the next message without waiting. It is valid until the next call.
func (q *queues) receive() (b []byte, err error) {
	n := 0
	if closed := q.raw.Control(func(fd uintptr) { n, err = unix.Read(int(fd), q.buf) }); closed != nil {
		return nil, closed
	}
	return q.buf[:max(n, 0)], err
}

func typeOf(message []byte) uint16 { return binary.NativeEndian.Uint16(message[4:]) }

// errNoPacket is a message of another kind, such as the refusal of a verdict on an empty queue.
var errNoPacket = errors.New("the message has no packet")

// next returns the next packet without waiting.
func (q *queues) next() (p queued, err error) {
	b, err := q.receive()
	if err != nil {
		return p, err
	}
	if typeOf(b) != unix.NFNL_SUBSYS_QUEUE<<8|msgPacket {
		return p, errNoPacket
	}
	attributes, err := netlink.UnmarshalAttributes(b[unix.NLMSG_HDRLEN+4:])
	if err != nil {
		return p, errNoPacket
	}
	p.queue = binary.BigEndian.Uint16(b[unix.NLMSG_HDRLEN+2:])
	for _, a := range attributes {
		switch a.Type {
		case attrHeader:
			p.id = binary.BigEndian.Uint32(a.Data)
		case attrOutdev:
			p.link = binary.BigEndian.Uint32(a.Data)
		case attrPayload:
			p.packet = a.Data // a copy
		}
	}
	return p, nil
}

// decideUpTo gives a verdict on all packets of a queue up to an id. If it fails, the next one covers them.
func (q *queues) decideUpTo(queue uint16, verdict, id uint32) {
	_, _ = q.conn.Send(request(msgVerdictBatch, queue,
		netlink.Attribute{Type: attrVerdict, Data: append(word(verdict), word(id)...)}))
}
