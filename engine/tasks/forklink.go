package tasks

import (
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/osfile"
)

// LinkKind is the first byte of a packet.
type LinkKind byte

// The kinds of packet. Offer and LinkShared carry ForkPages. A Userfaultfd has no such byte: it is a pid in four, and carries the descriptor.
const (
	LinkUserfaultfd LinkKind = iota
	LinkOffer
	LinkFill
	LinkShared
	LinkFilled
)

// ForkPages has sorted ranges of anonymous memory, by the pid of a parent and then of its fork.
type ForkPages map[int]map[int][]image.Range

// LinkPacket is what Receive returns.
type LinkPacket struct {
	LinkKind
	Pages ForkPages
	Pid   uint32
	FD    int // of a LinkUserfaultfd; the caller closes it
}

// ForkLink is one end of the connection.
type ForkLink struct{ *net.UnixConn }

// OpenForkLink returns the ForkLink of a socket, whose descriptor it closes.
func OpenForkLink(socket *os.File) (ForkLink, error) {
	defer socket.Close()
	conn, err := net.FileConn(socket)
	if err != nil {
		return ForkLink{}, err
	}
	c, is := conn.(*net.UnixConn)
	if !is {
		return ForkLink{}, errors.Join(errors.New("it is no unix socket"), conn.Close())
	}
	return ForkLink{c}, nil
}

// Send sends a packet. pages may be nil.
func (l ForkLink) Send(kind LinkKind, pages ForkPages) error {
	if len(pages) == 0 {
		return osfile.SendFDs(l.UnixConn, []byte{byte(kind)})
	}
	file, err := osfile.InMemory("pages")
	if err != nil {
		return err
	}
	defer file.Close()
	if err := gob.NewEncoder(file).Encode(pages); err != nil {
		return err
	}
	return osfile.SendFiles(l.UnixConn, []byte{byte(kind)}, file)
}

const pidSize = 4

// Receive waits for a packet. It returns io.EOF when the other end is closed.
func (l ForkLink) Receive() (LinkPacket, error) {
	got, err := osfile.ReceiveFDs(l.UnixConn, make([]byte, pidSize), 1)
	if len(got.Data) == pidSize && len(got.FDs) == 1 {
		return LinkPacket{Pid: binary.NativeEndian.Uint32(got.Data), FD: got.FDs[0]}, nil
	}
	files := got.Files()
	defer osfile.CloseAll(files)
	switch {
	case err != nil:
		return LinkPacket{}, err
	case len(got.Data) == 0:
		return LinkPacket{}, io.EOF
	case len(got.Data) != 1 || got.Truncated || LinkKind(got.Data[0]) == LinkUserfaultfd:
		return LinkPacket{}, fmt.Errorf("the packet %#x lacks its descriptor", got.Data)
	}
	p := LinkPacket{LinkKind: LinkKind(got.Data[0])}
	if len(files) > 0 {
		err = gob.NewDecoder(io.NewSectionReader(files[0], 0, math.MaxInt64)).Decode(&p.Pages)
	}
	return p, err
}

// Await receives a packet that must be of one kind.
func (l ForkLink) Await(kind LinkKind) (ForkPages, error) {
	p, err := l.Receive()
	if err == nil && p.LinkKind != kind {
		err = fmt.Errorf("packet %d has come in place of %d", p.LinkKind, kind)
	}
	return p.Pages, err
}

// Forward passes on the Userfaultfds that arrive at another ForkLink, until that ends.
func (l ForkLink) Forward(from ForkLink) {
	for {
		p, err := from.Receive()
		if err != nil || p.LinkKind != LinkUserfaultfd {
			return
		}
		_ = osfile.SendFDs(l.UnixConn, binary.NativeEndian.AppendUint32(nil, p.Pid), p.FD) // a filler that lacks one does not vouch
		unix.Close(p.FD)
	}
}
