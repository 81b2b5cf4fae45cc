package image

import (
	"encoding/binary"
	"net/netip"
)

// Listeners returns the addresses at which a dumped tree listened with TCP.
func Listeners(dir string) (all []netip.AddrPort, err error) {
	err = eachRecordIfAny(dir, filesImage, magicFiles, func(b []byte) error {
		file, _ := parse(b) // the numbers of fields are those of images/fdinfo.proto and images/sk-inet.proto
		socket, has := file.message(4)
		if !has || socket.number(6) != tcpListen {
			return nil
		}
		var raw []byte
		for word := range socket.numbers(11) {
			raw = binary.LittleEndian.AppendUint32(raw, uint32(word))
		}
		addr, _ := netip.AddrFromSlice(raw) // the port is of use without it
		all = append(all, netip.AddrPortFrom(addr, uint16(socket.number(7))))
		return nil
	})
	return all, err
}
