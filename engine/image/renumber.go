package image

import (
	"encoding/binary"
	"net/netip"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// Renumber replaces addresses at both ends of the sockets in the images of a dump. Each new address is of the old one's
// family.
func Renumber(dir string, to map[netip.Addr]netip.Addr) error {
	out := imageHead(magicFiles)
	err := eachRecord(dir, filesImage, magicFiles, func(record []byte) error {
		f, ok := parse(record)
		if !ok {
			return bad(filesImage, "its entry cannot be read")
		}
		if kind, _ := f.one(1); kind == typeInet {
			socket := []byte(f.text(4))
			for _, end := range []protowire.Number{11, 12} { // src_addr and dst_addr of images/sk-inet.proto
				socket = renumbered(socket, end, to)
			}
			record = withText(without(record, 4), 4, string(socket))
		}
		out = withRecord(out, record)
		return nil
	})
	if err != nil {
		return err
	}
	return replace(filepath.Join(dir, filesImage), out)
}

// renumbered returns a socket's entry with the address in that field replaced, if it is one of to.
func renumbered(socket []byte, end protowire.Number, to map[netip.Addr]netip.Addr) []byte {
	s, _ := parse(socket)
	old, _ := address(s, end, 0)
	now, changes := to[old.Addr()]
	if !changes {
		return socket
	}
	if len(slices.Collect(s.numbers(end))) > 1 { // an IPv6 socket
		now = netip.AddrFrom16(now.As16())
	}
	socket = without(socket, end)
	for word := range slices.Chunk(now.AsSlice(), 4) {
		socket = withNumber(socket, end, uint64(binary.NativeEndian.Uint32(word)))
	}
	return socket
}
