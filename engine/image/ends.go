package image

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"

	"drover/internal/linux/socktab"
)

const (
	tcpClose   = 7
	unixExtern = 1 // USK_EXTERN in criu/include/sk-unix.h: the entry stands for a socket outside the tree
)

// Transport is the kind of an End.
type Transport string

// The transports of connections that Cut can take apart.
const (
	TCP        Transport = "tcp"
	UDP        Transport = "udp"
	UnixStream Transport = "unix" // also with SOCK_SEQPACKET
)

// End is a dumped tree's end of a connection.
type End struct {
	ID        uint64    `json:"id"` // of the open file
	Inode     uint32    `json:"inode"`
	Transport Transport `json:"transport"`
	// Local and Peer are set for TCP and UDP. Accepted is as in Connection.
	Local    netip.AddrPort `json:"local,omitzero"`
	Peer     netip.AddrPort `json:"peer,omitzero"`
	Accepted bool           `json:"accepted,omitempty"`
	// Path is the address through which a unix connection was made, as socktab.UnixName has it. A socket pair has none.
	Path string `json:"path,omitempty"`
	// Inside says that the tree has the other end of a TCP connection too.
	Inside bool `json:"-"`
	// Waiting says that a unix connection has not been accepted yet, at a listener outside the tree. The images do not have that
	// listener's address. CRIU cannot restore such an end.
	Waiting bool `json:"-"`
	// HasLayer says that the kernel runs a protocol above a TCP connection, such as TLS. CRIU would restore it without, so it
	// must be cut.
	HasLayer bool `json:"has_layer,omitempty"`
	// Over says that a TCP connection has ended, and only its socket is left.
	Over bool `json:"-"`
}

// IsCarried reports whether the end is in CarriedImage, and not in CRIU's images.
func (e End) IsCarried() bool { return e.ID >= firstCarriedID }

// Ends lists a dump's connected TCP and UDP sockets, and the unix streams whose peer or listener is outside the tree.
func Ends(dir string) ([]End, error) {
	carried, err := ReadCarried(dir)
	if err != nil {
		return nil, err
	}
	return endsWith(dir, carried)
}

// EndsOfCRIU is like Ends without the carried ones.
func EndsOfCRIU(dir string) ([]End, error) { return endsWith(dir, Carried{}) }

func endsWith(dir string, carried Carried) (all []End, err error) {
	var f, s fields
	var local []End                  // unix sockets
	peers := map[uint64]uint32{}     // the peer's inode for each unix socket, by id
	outside := map[uint32]string{}   // the names of unix sockets outside the tree, by inode
	inside := map[uint32]bool{}      // the inodes of the tree's unix streams and listeners
	listens := map[uint16]bool{}     // ports
	tcp := map[Connection]struct{}{} // those whose peer has an address of the tree; without Accepted
	err = eachRecordIfAny(dir, filesImage, magicFiles, func(b []byte) error {
		var ok bool
		if f, ok = parseInto(f, b); !ok || len(f) == 0 {
			return bad(filesImage, "its entry cannot be read")
		}
		kind := f.number(1)
		if kind != typeInet && kind != typeUnix {
			return nil
		}
		if s, ok = parseInto(s, f[len(f)-1].bytes); !ok {
			return bad(filesImage, "the entry of a socket cannot be read")
		}
		e := End{ID: f.number(2), Inode: uint32(s.number(2))}
		switch { // the numbers of fields are those of images/sk-inet.proto and images/sk-unix.proto
		case kind == typeInet && s.number(6) == tcpListen:
			listens[uint16(s.number(7))] = true
		case kind == typeInet:
			if e = inetEnd(e, s); e.Transport != "" {
				all = append(all, e)
			}
		case s.number(6)&unixExtern != 0:
			outside[e.Inode] = socktab.UnixName(s.text(11))
		case s.number(3) != unix.SOCK_DGRAM:
			e.Transport, e.Path = UnixStream, socktab.UnixName(s.text(11))
			local, peers[e.ID] = append(local, e), uint32(s.number(8))
			inside[e.Inode] = true
		}
		return nil
	})
	all = slices.Grow(all, carried.Count())
	carried.each(func(_ int, c *CarriedConnection) {
		if c.Marks&IsCut == 0 {
			all = append(all, End{ID: firstCarriedID + uint64(c.Inode), Inode: c.Inode, Transport: TCP, Local: c.Local(), Peer: c.Peer()})
		}
	})
	locals := map[netip.Addr]bool{}
	for _, e := range all {
		locals[e.Local.Addr()] = true
	}
	for _, e := range all {
		if e.Transport == TCP && locals[e.Peer.Addr()] {
			tcp[Connection{Local: e.Local, Peer: e.Peer}] = struct{}{}
		}
	}
	for i, e := range all {
		if e.Transport == TCP {
			_, all[i].Inside = tcp[Connection{Local: e.Peer, Peer: e.Local}]
			all[i].Accepted = listens[e.Local.Port()]
		}
	}
	for _, e := range local {
		peer := peers[e.ID]
		name, accepted := outside[peer]
		e.Waiting = peer != 0 && !accepted && !inside[peer]
		if accepted || e.Waiting {
			e.Path = cmp.Or(name, e.Path)
			all = append(all, e)
		}
	}
	return all, err
}

// inetEnd completes e from an inet_sk_entry. It sets no Transport unless the entry describes a connected TCP or UDP
// socket.
func inetEnd(e End, s fields) End {
	e.Local, _ = address(s, 11, 7)
	e.Peer, _ = address(s, 12, 8)
	switch kind, protocol := s.number(4), s.number(5); {
	case !e.Local.IsValid() || e.Peer.Port() == 0:
	case kind == unix.SOCK_STREAM && protocol == unix.IPPROTO_TCP:
		e.Transport, e.Over = TCP, s.number(6) == tcpClose
		e.HasLayer = s.has(ownLayer)
	case kind == unix.SOCK_DGRAM && protocol == unix.IPPROTO_UDP:
		e.Transport = UDP
	}
	return e
}

// Cut rewrites the images so that these sockets are restored without address, peer and queued data. A UDP socket keeps
// its peer, and gets the local address and port that its new host chooses.
func Cut(dir string, ends []End) error {
	if len(ends) == 0 {
		return nil
	}
	changes := map[uint64]func([]byte) []byte{}
	for _, e := range ends {
		if e.IsCarried() {
			continue
		}
		changes[e.ID] = e.Transport.cut
		if err := os.Remove(filepath.Join(dir, fmt.Sprintf("tcp-stream-%x.img", e.Inode))); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("remove the state of a connection: %w", err)
		}
	}
	return errors.Join(changeFiles(dir, changes), changeCarried(dir, ends, func(_ End, c *CarriedConnection) { c.Marks |= IsCut }))
}

// cut returns the entry of a socket for Cut.
func (t Transport) cut(entry []byte) []byte {
	switch t {
	case TCP:
		return withNumbers(without(entry, 19), 6, tcpClose, 7, 0, 8, 0)
	case UDP:
		s, _ := parse(entry)
		entry = withNumber(without(entry, 11), 7, 0)
		for range s.numbers(11) {
			entry = withNumber(entry, 11, 0)
		}
		return entry
	}
	return withText(withNumbers(without(entry, 12, 13, 14, 15), 4, tcpClose, 8, 0), 11, "")
}

// Readdress rewrites the images so that each of these TCP sockets is restored with its Local, which must be of the family
// that it had.
func Readdress(dir string, ends []End) error {
	if len(ends) == 0 {
		return nil
	}
	changes := map[uint64]func([]byte) []byte{}
	for _, e := range ends {
		changes[e.ID] = e.readdress
	}
	return errors.Join(changeFiles(dir, changes), changeCarried(dir, ends, func(e End, c *CarriedConnection) {
		c.LocalAddr, c.LocalPort = e.Local.Addr().As16(), e.Local.Port()
	}))
}

// Repeer rewrites the images so that each of these TCP sockets is restored with the remote address in its Peer.
func Repeer(dir string, ends []End) error {
	changes := map[uint64]func([]byte) []byte{}
	for _, e := range ends {
		changes[e.ID] = func(entry []byte) []byte {
			return withAddress(withNumber(without(entry, 8), 8, uint64(e.Peer.Port())), 12, e.Peer.Addr())
		}
	}
	return errors.Join(changeFiles(dir, changes), changeCarried(dir, ends, func(e End, c *CarriedConnection) {
		c.PeerAddr, c.PeerPort = e.Peer.Addr().As16(), e.Peer.Port()
	}))
}

func (e End) readdress(entry []byte) []byte {
	return withAddress(withNumber(without(entry, 7), 7, uint64(e.Local.Port())), 11, e.Local.Addr())
}

// withAddress returns the entry of a socket with another address in a field. An IPv6 socket has an IPv4 address in its mapped
// form.
func withAddress(entry []byte, field protowire.Number, addr netip.Addr) []byte {
	s, _ := parse(entry)
	whole, words := addr.As16(), len(slices.Collect(s.numbers(field)))
	entry = without(entry, field)
	for word := range slices.Chunk(whole[max(0, len(whole)-4*words):], 4) {
		entry = withNumber(entry, field, uint64(binary.NativeEndian.Uint32(word)))
	}
	return entry
}

// changeFiles rewrites the entries of open files, by id.
func changeFiles(dir string, changes map[uint64]func(entry []byte) []byte) error {
	out := imageHead(magicFiles)
	err := eachRecord(dir, filesImage, magicFiles, func(record []byte) error {
		f, ok := parse(record)
		if !ok || len(f) == 0 {
			return bad(filesImage, "its entry cannot be read")
		}
		if change, inner := changes[f.number(2)], f[len(f)-1]; change != nil {
			record = withText(withNumbers(nil, 1, f.number(1), 2, f.number(2)), inner.num, string(change(inner.bytes)))
		}
		out = withRecord(out, record)
		return nil
	})
	if err != nil {
		return err
	}
	return replace(filepath.Join(dir, filesImage), out)
}

// without returns a copy of a valid protobuf message that lacks the dropped fields.
func without(message []byte, dropped ...protowire.Number) (out []byte) {
	for len(message) > 0 {
		num, _, n := protowire.ConsumeField(message)
		if n < 0 {
			break
		}
		if !slices.Contains(dropped, num) {
			out = append(out, message[:n]...)
		}
		message = message[n:]
	}
	return out
}
