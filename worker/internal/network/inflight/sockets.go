package inflight

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"unsafe"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// States of TCP (include/net/tcp_states.h). In closingStates the peer has not acknowledged the end of the data.
const (
	synReceived   = unix.BPF_TCP_SYN_RECV
	listening     = unix.BPF_TCP_LISTEN
	closingStates = 1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_LAST_ACK | 1<<unix.BPF_TCP_CLOSING
)

// mostRetries is how many segments in a row a peer may leave unanswered and still be waited for.
const mostRetries = 3

// socket is a TCP socket as sock_diag(7) shows it.
type socket struct {
	state, retries uint8
	local          netip.AddrPort
	cookie         uint64
	inode          uint32 // 0 if no process has it
	waiting        uint32 // a listener's connections that it has not accepted
	unsent         uint32 // bytes; the FIN counts as one
	lost           uint32 // segments that have to be sent again
}

// queues reports whether connections wait for a listener to accept them. CRIU refuses such a listener.
func (s socket) queues() bool { return s.state == listening && s.waiting > 0 }

// closed reports whether the program has closed a connection whose peer has not acknowledged everything.
func (s socket) closed() bool { return s.inode == 0 && closingStates&(uint32(1)<<s.state) != 0 }

// stranded reports whether the peer needs more from a socket that no dump holds.
func (s socket) stranded() bool {
	return s.state == synReceived || s.closed() && (s.unsent > 0 || s.lost > 0)
}

// silent reports whether the peer has stopped answering.
func (s socket) silent() bool { return s.retries > mostRetries }

// isOf reports whether s is that listener or one of its connections.
func (s socket) isOf(listener socket) bool {
	if s.state == listening {
		return s.cookie == listener.cookie
	}
	at := listener.local
	return s.local == at || s.local.Port() == at.Port() && at.Addr().IsUnspecified()
}

// Of include/uapi/linux/inet_diag.h: the sizes of inet_diag_req_v2 and inet_diag_msg, and INET_DIAG_INFO.
const (
	requestSize = 56
	messageSize = 72
	tcpInfo     = 2
)

// list returns the TCP sockets of the calling thread's network that are in one of these states, a bit for each. The
// libraries ask for all states, and a server may have a million established connections.
func list(states uint32) (all []socket, err error) {
	c, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		request := make([]byte, requestSize)
		copy(request, []byte{family, unix.IPPROTO_TCP, 1 << (tcpInfo - 1)})
		binary.NativeEndian.PutUint32(request[4:], states)
		answers, err := c.Execute(netlink.Message{
			Header: netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request | netlink.Dump}, Data: request,
		})
		if err != nil {
			return nil, err
		}
		for _, a := range answers {
			s, err := parse(a.Data)
			if err != nil {
				return nil, err
			}
			all = append(all, s)
		}
	}
	return all, nil
}

// parse reads an inet_diag_msg and its attributes.
func parse(b []byte) (socket, error) {
	if len(b) < messageSize {
		return socket{}, errors.New("the kernel's description of a socket is too short")
	}
	addr := netip.AddrFrom16([16]byte(b[8:])).Unmap()
	if b[0] == unix.AF_INET {
		addr = netip.AddrFrom4([4]byte(b[8:]))
	}
	word := binary.NativeEndian.Uint32
	s := socket{
		state: b[1], retries: b[3], local: netip.AddrPortFrom(addr, binary.BigEndian.Uint16(b[4:])),
		cookie: binary.NativeEndian.Uint64(b[44:]), waiting: word(b[56:]), inode: word(b[68:]),
	}
	const lostAt, unsentAt = unsafe.Offsetof(unix.TCPInfo{}.Lost), unsafe.Offsetof(unix.TCPInfo{}.Notsent_bytes)
	attributes, err := netlink.UnmarshalAttributes(b[messageSize:])
	for _, a := range attributes {
		if a.Type == tcpInfo && len(a.Data) >= int(unsentAt)+4 {
			s.lost, s.unsent = word(a.Data[lostAt:]), word(a.Data[unsentAt:])
		}
	}
	return s, err
}
