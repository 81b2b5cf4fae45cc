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
	unixDiagMsgLen     = 16  // of struct unix_diag_msg, before the attributes
	showPeer           = 0x4 // UDIAG_SHOW_PEER
	peerAttribute      = 2   // UNIX_DIAG_PEER
)

func (unixDiagRequest) Len() int { return unixDiagRequestLen }

func (unixDiagRequest) Serialize() []byte {
	b := make([]byte, unixDiagRequestLen)
	b[0] = unix.AF_UNIX
	binary.NativeEndian.PutUint32(b[4:], ^uint32(0)) // sockets in any state
	binary.NativeEndian.PutUint32(b[12:], showPeer)
	return b
}

// unixPeers lists the connected unix sockets of the network namespace of this thread: the inode of each, and of its
// other end.
func unixPeers() (map[uint32]uint32, error) {
	req := nl.NewNetlinkRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
	req.AddData(unixDiagRequest{})
	messages, err := req.Execute(unix.NETLINK_INET_DIAG, nl.SOCK_DIAG_BY_FAMILY)
	peers := map[uint32]uint32{}
	for _, m := range messages {
		if len(m) < unixDiagMsgLen {
			continue
		}
		attributes, err := nl.ParseRouteAttr(m[unixDiagMsgLen:])
		if err != nil {
			continue
		}
		for _, a := range attributes {
			if a.Attr.Type == peerAttribute && len(a.Value) >= 4 {
				peers[binary.NativeEndian.Uint32(m[4:])] = binary.NativeEndian.Uint32(a.Value)
			}
		}
	}
	return peers, err
}
