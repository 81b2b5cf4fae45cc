// Package unixdiag lists the unix sockets of a network namespace, with their peers (sock_diag(7)).
package unixdiag

import (
	"encoding/binary"
	"strings"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// request is struct unix_diag_req (linux/unix_diag.h).
type request struct{}

const (
	requestLen        = 24
	messageLen        = 16                     // of struct unix_diag_msg, before the attributes
	shown             = 0x1 | 0x4 | 0x8 | 0x10 // UDIAG_SHOW_NAME, _PEER, _ICONS and _RQLEN
	nameAttribute     = 0                      // UNIX_DIAG_NAME
	peerAttribute     = 2                      // UNIX_DIAG_PEER
	waitingAttribute  = 3                      // UNIX_DIAG_ICONS
	queuesAttribute   = 4                      // UNIX_DIAG_RQLEN
	shutdownAttribute = 6                      // UNIX_DIAG_SHUTDOWN
)

func (request) Len() int { return requestLen }

func (request) Serialize() []byte {
	b := make([]byte, requestLen)
	b[0] = unix.AF_UNIX
	binary.NativeEndian.PutUint32(b[4:], ^uint32(0)) // sockets in any state
	binary.NativeEndian.PutUint32(b[12:], shown)
	return b
}

// Socket is what the kernel tells of a unix socket. Other sockets are given by their inodes.
type Socket struct {
	Datagram bool
	Name     string // see Name; an accepted connection has its listener's
	Peer     uint32
	Waiting  []uint32 // a listener's clients that it has not accepted; 0 for one that was closed
	Unread   uint32   // bytes that a client has sent and nobody has read
	Queued   uint32   // bytes that a connected socket has received and not read
	Shutdown uint8    // 1 if it receives no more, plus 2 if it sends no more
}

// Name returns a socket's address as text: a path, "@" and an abstract name, or "".
func Name(address string) string {
	if abstract, is := strings.CutPrefix(address, "\x00"); is {
		return "@" + abstract
	}
	path, _, _ := strings.Cut(address, "\x00")
	return path
}

// List returns the unix sockets of the calling thread's network namespace, by inode. With netlink.ErrDumpInterrupted it
// returns those that it has seen.
func List() (map[uint32]Socket, error) {
	req := nl.NewNetlinkRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
	req.AddData(request{})
	messages, err := req.Execute(unix.NETLINK_INET_DIAG, nl.SOCK_DIAG_BY_FAMILY)
	all := map[uint32]Socket{}
	for _, m := range messages {
		if len(m) < messageLen {
			continue
		}
		attributes, err := nl.ParseRouteAttr(m[messageLen:])
		if err != nil {
			continue
		}
		s := Socket{Datagram: m[1] == unix.SOCK_DGRAM}
		for _, a := range attributes {
			switch {
			case a.Attr.Type == nameAttribute:
				s.Name = Name(string(a.Value))
			case a.Attr.Type == peerAttribute && len(a.Value) >= 4:
				s.Peer = binary.NativeEndian.Uint32(a.Value)
			case a.Attr.Type == queuesAttribute && len(a.Value) >= 8:
				s.Queued, s.Unread = binary.NativeEndian.Uint32(a.Value), binary.NativeEndian.Uint32(a.Value[4:])
			case a.Attr.Type == shutdownAttribute && len(a.Value) >= 1:
				s.Shutdown = a.Value[0]
			case a.Attr.Type == waitingAttribute:
				for b := a.Value; len(b) >= 4; b = b[4:] {
					s.Waiting = append(s.Waiting, binary.NativeEndian.Uint32(b))
				}
			}
		}
		all[binary.NativeEndian.Uint32(m[4:])] = s
	}
	return all, err
}
