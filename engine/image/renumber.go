package image

import (
	"errors"
	"net/netip"
	"path/filepath"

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
			s, _ := parse(socket)
			for _, end := range []protowire.Number{11, 12} { // src_addr and dst_addr of images/sk-inet.proto
				if old, _ := address(s, end, 0); to[old.Addr()].IsValid() {
					socket = withAddress(socket, end, to[old.Addr()])
				}
			}
			record = withText(without(record, 4), 4, string(socket))
		}
		out = withRecord(out, record)
		return nil
	})
	if err != nil {
		return err
	}
	return errors.Join(replace(filepath.Join(dir, filesImage), out), renumberCarried(dir, to))
}

func renumberCarried(dir string, to map[netip.Addr]netip.Addr) error {
	carried, err := ReadCarried(dir)
	if err != nil || len(carried.Tables) == 0 {
		return err
	}
	carried.each(func(_ int, c *CarriedConnection) {
		for _, addr := range []*[16]byte{&c.LocalAddr, &c.PeerAddr} {
			if now := to[netip.AddrFrom16(*addr).Unmap()]; now.IsValid() {
				*addr = now.As16()
			}
		}
	})
	return WriteCarried(dir, carried)
}
