package image

import (
	"cmp"
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

// In images/fdinfo.proto and the kernel's include/net/tcp_states.h.
const (
	typeInet       = 4
	tcpEstablished = 1
	tcpCloseWait   = 8
	tcpListen      = 10
)

// Connection is a TCP connection that a tree had when it was dumped.
type Connection struct {
	Local, Peer netip.AddrPort
	Accepted    bool // the tree listened on the local port: the peer opened the connection
}

// Connections lists the TCP connections in the images of a dump whose peers may still wait for data. A peer that has
// closed its own direction may wait, too. The carried ones come last.
func Connections(dir string) (all []Connection, err error) {
	listens := map[uint16]bool{}
	err = eachRecord(dir, filesImage, magicFiles, func(b []byte) error {
		f, ok := parse(b)
		if !ok {
			return bad(filesImage, "its entry cannot be read")
		}
		if kind, _ := f.one(1); kind != typeInet {
			return nil
		}
		s, ok := f.message(4)
		if !ok {
			return bad(filesImage, "the entry of a socket cannot be read")
		}
		number := func(n protowire.Number) uint64 { v, _ := s.one(n); return v }
		if number(4) != unix.SOCK_STREAM || number(5) != unix.IPPROTO_TCP {
			return nil
		}
		local, okLocal := address(s, 11, 7)
		peer, okPeer := address(s, 12, 8)
		if !okLocal || !okPeer {
			return bad(filesImage, "the addresses of a socket cannot be read")
		}
		switch number(6) {
		case tcpListen:
			listens[local.Port()] = true
		case tcpEstablished, tcpCloseWait:
			all = append(all, Connection{Local: local, Peer: peer})
		}
		return nil
	})
	carried, unread := ReadCarried(dir)
	all, err = append(all, carried.Connections()...), cmp.Or(err, unread)
	for i, c := range all {
		all[i].Accepted = listens[c.Local.Port()]
	}
	return all, err
}

// address decodes a socket address from two fields: the IP address as words in the kernel's byte order, and the port.
func address(s fields, words, port protowire.Number) (netip.AddrPort, bool) {
	var b []byte
	for w := range s.numbers(words) {
		b = binary.NativeEndian.AppendUint32(b, uint32(w))
	}
	addr, ok := netip.AddrFromSlice(b)
	p, _ := s.one(port)
	return netip.AddrPortFrom(addr.Unmap(), uint16(p)), ok
}
