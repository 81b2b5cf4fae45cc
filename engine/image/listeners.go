package image

import (
	"encoding/binary"
	"net/netip"
	"path"
	"strings"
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

// ListenerPaths returns the absolute paths at which a dumped tree listened with unix sockets.
func ListenerPaths(dir string) (all []string, err error) {
	err = eachRecordIfAny(dir, filesImage, magicFiles, func(b []byte) error {
		file, _ := parse(b)
		socket, _ := file.message(fieldUnixSocket)
		name, _, _ := strings.Cut(socket.text(unixAddress), "\x00")
		isOwn := socket.number(unixFlags)&unixExtern == 0 // the images also describe the other ends of its connections
		if isOwn && socket.number(unixState) == tcpListen && socket.number(unixDeleted) == 0 && path.IsAbs(name) {
			all = append(all, name)
		}
		return nil
	})
	return all, err
}
