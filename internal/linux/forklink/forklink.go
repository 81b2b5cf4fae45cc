package forklink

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

	"drover/internal/linux/fdpass"
	"drover/internal/linux/image"
	"drover/internal/linux/osfile"
)

// Kind is the first byte of a packet.
type Kind byte

// The kinds of packet. Offer and Shared carry Pages. A Userfaultfd has no such byte: it is a pid in four, and carries the descriptor.
const (
	Userfaultfd Kind = iota
	Offer
	Fill
	Shared
	Filled
)

// Pages has sorted ranges of anonymous memory, by the pid of a parent and then of its fork.
type Pages map[int]map[int][]image.Range

// Packet is what Receive returns.
type Packet struct {
	Kind
	Pages Pages
	Pid   uint32
	FD    int // of a Userfaultfd; the caller closes it
}

// Link is one end of the connection.
type Link struct{ *net.UnixConn }

// Open returns the Link of a socket, whose descriptor it closes.
func Open(socket *os.File) (Link, error) {
	defer socket.Close()
	conn, err := net.FileConn(socket)
	if err != nil {
		return Link{}, err
	}
	c, is := conn.(*net.UnixConn)
	if !is {
		return Link{}, errors.Join(errors.New("it is no unix socket"), conn.Close())
	}
	return Link{c}, nil
}

// Send sends a packet. pages may be nil.
func (l Link) Send(kind Kind, pages Pages) error {
	if len(pages) == 0 {
		return fdpass.Send(l.UnixConn, []byte{byte(kind)})
	}
	file, err := osfile.InMemory("pages")
	if err != nil {
		return err
	}
	defer file.Close()
	if err := gob.NewEncoder(file).Encode(pages); err != nil {
		return err
	}
	return fdpass.SendFiles(l.UnixConn, []byte{byte(kind)}, file)
}

const pidSize = 4

// Receive waits for a packet. It returns io.EOF when the other end is closed.
func (l Link) Receive() (Packet, error) {
	got, err := fdpass.Receive(l.UnixConn, make([]byte, pidSize), 1)
	if len(got.Data) == pidSize && len(got.FDs) == 1 {
		return Packet{Pid: binary.NativeEndian.Uint32(got.Data), FD: got.FDs[0]}, nil
	}
	files := got.Files()
	defer osfile.CloseAll(files)
	switch {
	case err != nil:
		return Packet{}, err
	case len(got.Data) == 0:
		return Packet{}, io.EOF
	case len(got.Data) != 1 || got.Truncated || Kind(got.Data[0]) == Userfaultfd:
		return Packet{}, fmt.Errorf("the packet %#x lacks its descriptor", got.Data)
	}
	p := Packet{Kind: Kind(got.Data[0])}
	if len(files) > 0 {
		err = gob.NewDecoder(io.NewSectionReader(files[0], 0, math.MaxInt64)).Decode(&p.Pages)
	}
	return p, err
}

// Await receives a packet that must be of one kind.
func (l Link) Await(kind Kind) (Pages, error) {
	p, err := l.Receive()
	if err == nil && p.Kind != kind {
		err = fmt.Errorf("packet %d has come in place of %d", p.Kind, kind)
	}
	return p.Pages, err
}

// Forward passes on the Userfaultfds that arrive at another Link, until that ends.
func (l Link) Forward(from Link) {
	for {
		p, err := from.Receive()
		if err != nil || p.Kind != Userfaultfd {
			return
		}
		_ = fdpass.Send(l.UnixConn, binary.NativeEndian.AppendUint32(nil, p.Pid), p.FD) // a filler that lacks one does not vouch
		unix.Close(p.FD)
	}
}
