package socktab

import (
	"bytes"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
)

// unixReply returns the kernel's message about a unix socket.
func unixReply(inode uint32, state byte, unread uint32, waiting ...uint32) []byte {
	var clients []byte
	for _, client := range waiting {
		clients = append(clients, rawnl.U32(client)...)
	}
	head := slices.Concat([]byte{unix.AF_UNIX, unix.SOCK_STREAM, state, 0}, rawnl.U32(inode), make([]byte, 8))
	body := rawnl.Attrs{rawnl.Bytes(waitingAttribute, clients), rawnl.Bytes(queuesAttribute, append(rawnl.U32(5), rawnl.U32(unread)...))}.Encode(head)
	return slices.Concat(rawnl.U32(uint32(unix.NLMSG_HDRLEN+len(body))), rawnl.U32(unix.SOCK_DIAG_BY_FAMILY), make([]byte, 8), body)
}

func TestOnlyTheBacklogOfTheNamedSocketsIsHidden(t *testing.T) {
	const connected, listens = unix.BPF_TCP_ESTABLISHED, unix.BPF_TCP_LISTEN
	reply := slices.Concat(unixReply(1, connected, 700), unixReply(2, connected, 700), unixReply(3, listens, 128, 9, 0), unixReply(4, listens, 128, 0))
	want := slices.Concat(unixReply(1, connected, 0), unixReply(2, connected, 700), unixReply(3, listens, 128, 9, 3), unixReply(4, listens, 128, 0))
	found := HideBacklog(reply, map[uint32]bool{1: true, 3: true, 7: true})
	if !slices.Equal(found, []uint32{1, 3}) || !bytes.Equal(reply, want) {
		t.Errorf("it has found %v, and left\n%v, want\n%v", found, reply, want)
	}
}
