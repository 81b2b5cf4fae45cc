package doctor

import (
	"encoding/binary"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// unixDiagRequest is struct unix_diag_req (linux/unix_diag.h).
type unixDiagRequest struct{}

const (
	unixDiagRequestLen = 24
	unixDiagMsgLen     = 16               // of struct unix_diag_msg, before the attributes
	shown              = 0x4 | 0x8 | 0x10 // UDIAG_SHOW_PEER, _ICONS and _RQLEN
	peerAttribute      = 2                // UNIX_DIAG_PEER
	waitingAttribute   = 3                // UNIX_DIAG_ICONS
	queuesAttribute    = 4                // UNIX_DIAG_RQLEN
)

func (unixDiagRequest) Len() int { return unixDiagRequestLen }

func (unixDiagRequest) Serialize() []byte {
	b := make([]byte, unixDiagRequestLen)
	b[0] = unix.AF_UNIX
	binary.NativeEndian.PutUint32(b[4:], ^uint32(0)) // sockets in any state
	binary.NativeEndian.PutUint32(b[12:], shown)
	return b
}

// unixSocket is what the kernel tells of a unix socket. Other sockets are given by their inodes.
type unixSocket struct {
	peer    uint32
	waiting []uint32 // a listener's clients that it has not accepted; 0 for one that was closed
	unread  uint32   // bytes that a client has sent and nobody has read
}

// listUnix lists the unix sockets of the network namespace of this thread, by inode.
func listUnix() (map[uint32]unixSocket, error) {
	req := nl.NewNetlinkRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
	req.AddData(unixDiagRequest{})
	messages, err := req.Execute(unix.NETLINK_INET_DIAG, nl.SOCK_DIAG_BY_FAMILY)
	all := map[uint32]unixSocket{}
	for _, m := range messages {
		if len(m) < unixDiagMsgLen {
			continue
		}
		attributes, err := nl.ParseRouteAttr(m[unixDiagMsgLen:])
		if err != nil {
			continue
		}
		var s unixSocket
		for _, a := range attributes {
			switch {
			case a.Attr.Type == peerAttribute && len(a.Value) >= 4:
				s.peer = binary.NativeEndian.Uint32(a.Value)
			case a.Attr.Type == queuesAttribute && len(a.Value) >= 8:
				s.unread = binary.NativeEndian.Uint32(a.Value[4:])
			case a.Attr.Type == waitingAttribute:
				for b := a.Value; len(b) >= 4; b = b[4:] {
					s.waiting = append(s.waiting, binary.NativeEndian.Uint32(b))
				}
			}
		}
		all[binary.NativeEndian.Uint32(m[4:])] = s
	}
	return all, err
}
