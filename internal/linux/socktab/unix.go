package socktab

import (
	"encoding/binary"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
)

// From linux/unix_diag.h.
const (
	requestLen        = 24                           // of struct unix_diag_req
	messageLen        = 16                           // of struct unix_diag_msg, before the attributes
	shown             = 0x1 | 0x2 | 0x4 | 0x8 | 0x10 // UDIAG_SHOW_NAME, _VFS, _PEER, _ICONS and _RQLEN
	nameAttribute     = 0                            // UNIX_DIAG_NAME
	fileAttribute     = 1                            // UNIX_DIAG_VFS
	peerAttribute     = 2                            // UNIX_DIAG_PEER
	waitingAttribute  = 3                            // UNIX_DIAG_ICONS
	queuesAttribute   = 4                            // UNIX_DIAG_RQLEN
	shutdownAttribute = 6                            // UNIX_DIAG_SHUTDOWN
)

// Unix is what the kernel tells of a unix socket. Other sockets are given by their inodes.
type Unix struct {
	Datagram bool
	Name     string // see UnixName; an accepted connection has its listener's
	File     uint32 // the lower half of the inode number of its file
	Peer     uint32
	Waiting  []uint32 // a listener's clients that it has not accepted; 0 for one that was closed
	Unread   uint32   // bytes that a client has sent and nobody has read
	Queued   uint32   // bytes that a connected socket has received and not read
	Shutdown uint8    // 1 if it receives no more, plus 2 if it sends no more
}

// UnixName returns a socket's address as text: a path, "@" and an abstract name, or "".
func UnixName(address string) string {
	if abstract, is := strings.CutPrefix(address, "\x00"); is {
		return "@" + abstract
	}
	path, _, _ := strings.Cut(address, "\x00")
	return path
}

// ListUnix returns the unix sockets of the calling thread's network namespace, by inode.
func ListUnix() (map[uint32]Unix, error) {
	c, err := rawnl.Dial(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	request := make([]byte, requestLen)
	request[0] = unix.AF_UNIX
	binary.NativeEndian.PutUint32(request[4:], ^uint32(0)) // sockets in any state
	binary.NativeEndian.PutUint32(request[12:], shown)
	messages, err := c.DumpOnce(unix.SOCK_DIAG_BY_FAMILY, request)
	if err != nil {
		return nil, err
	}
	all := map[uint32]Unix{}
	for _, m := range messages {
		if len(m) < messageLen {
			continue
		}
		s := Unix{Datagram: m[1] == unix.SOCK_DGRAM}
		for a := range rawnl.Each(m[messageLen:]) {
			switch {
			case a.Type == nameAttribute:
				s.Name = UnixName(string(a.Value))
			case a.Type == fileAttribute && len(a.Value) >= 4:
				s.File = binary.NativeEndian.Uint32(a.Value)
			case a.Type == peerAttribute && len(a.Value) >= 4:
				s.Peer = binary.NativeEndian.Uint32(a.Value)
			case a.Type == queuesAttribute && len(a.Value) >= 8:
				s.Queued, s.Unread = binary.NativeEndian.Uint32(a.Value), binary.NativeEndian.Uint32(a.Value[4:])
			case a.Type == shutdownAttribute && len(a.Value) >= 1:
				s.Shutdown = a.Value[0]
			case a.Type == waitingAttribute:
				for b := a.Value; len(b) >= 4; b = b[4:] {
					s.Waiting = append(s.Waiting, binary.NativeEndian.Uint32(b))
				}
			}
		}
		all[binary.NativeEndian.Uint32(m[4:])] = s
	}
	return all, nil
}

// HideBacklog edits a netlink reply that lists unix sockets, and returns which of these inodes it has. Such a client then seems
// to have sent nothing that is unread, and such a listener to have no closed connection. Any other data stays as it is.
func HideBacklog(reply []byte, inodes map[uint32]bool) (found []uint32) {
	for _, m := range rawnl.Messages(reply) {
		if m.Header.Type != unix.SOCK_DIAG_BY_FAMILY || len(m.Data) < messageLen || m.Data[0] != unix.AF_UNIX {
			continue
		}
		inode := binary.NativeEndian.Uint32(m.Data[4:])
		if !inodes[inode] {
			continue
		}
		found = append(found, inode)
		for a := range rawnl.Each(m.Data[messageLen:]) {
			switch {
			case a.Type == queuesAttribute && len(a.Value) >= 8 && m.Data[2] != unix.BPF_TCP_LISTEN: // there it is the longest backlog
				clear(a.Value[4:8])
			case a.Type == waitingAttribute:
				for client := range slices.Chunk(a.Value, 4) {
					if rawnl.Uint32(client) == 0 {
						copy(client, rawnl.U32(inode)) // a listener is nobody's client
					}
				}
			}
		}
	}
	return found
}
