package image

import (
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
	return replace(filepath.Join(dir, filesImage), out)
}
