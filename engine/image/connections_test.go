package image

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

// socketEntry is an entry of files.img for a socket, as CRIU writes it.
func socketEntry(kind, protocol, state uint64, local, peer netip.AddrPort) []byte {
	var s []byte
	number := func(num protowire.Number, v uint64) {
		s = protowire.AppendVarint(protowire.AppendTag(s, num, protowire.VarintType), v)
	}
	for i, v := range []uint64{7, 4711, unix.AF_INET, kind, protocol, state, uint64(local.Port()), uint64(peer.Port())} {
		number(protowire.Number(i+1), v)
	}
	for num, a := range map[protowire.Number]netip.Addr{11: local.Addr(), 12: peer.Addr()} {
		for word := range slices.Chunk(a.AsSlice(), 4) {
			number(num, uint64(binary.NativeEndian.Uint32(word)))
		}
	}
	entry := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), typeInet)
	entry = protowire.AppendVarint(protowire.AppendTag(entry, 2, protowire.VarintType), 7)
	return protowire.AppendBytes(protowire.AppendTag(entry, 4, protowire.BytesType), s)
}

func TestConnectionsAreThoseWhosePeersMayWait(t *testing.T) {
	const finWait2, closed = 5, 7
	server, client := netip.MustParseAddrPort("10.0.0.50:7000"), netip.MustParseAddrPort("10.0.0.9:41000")
	server6, client6 := netip.MustParseAddrPort("[fd07::50]:7000"), netip.MustParseAddrPort("[fd07::9]:41000")
	mapped := func(a netip.AddrPort) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr().As16()), a.Port())
	}
	upstream := netip.MustParseAddrPort("10.0.0.50:52000")
	b := binary.LittleEndian.AppendUint32(nil, magicCommon)
	b = binary.LittleEndian.AppendUint32(b, magicFiles)
	for _, entry := range [][]byte{
		socketEntry(unix.SOCK_STREAM, unix.IPPROTO_TCP, tcpEstablished, server, client),
		socketEntry(unix.SOCK_STREAM, unix.IPPROTO_TCP, tcpCloseWait, mapped(server), mapped(client)),
		socketEntry(unix.SOCK_STREAM, unix.IPPROTO_TCP, tcpEstablished, server6, client6),
		socketEntry(unix.SOCK_STREAM, unix.IPPROTO_TCP, tcpEstablished, upstream, client),
		socketEntry(unix.SOCK_STREAM, unix.IPPROTO_TCP, finWait2, server, client),
		socketEntry(unix.SOCK_STREAM, unix.IPPROTO_TCP, closed, server, client),
		socketEntry(unix.SOCK_DGRAM, unix.IPPROTO_UDP, tcpEstablished, server, client),
		socketEntry(unix.SOCK_STREAM, unix.IPPROTO_TCP, tcpListen, server, netip.AddrPortFrom(netip.IPv4Unspecified(), 0)),
	} {
		b = append(binary.LittleEndian.AppendUint32(b, uint32(len(entry))), entry...)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, filesImage), b, 0o600); err != nil {
		t.Fatal(err)
	}
	want := []Connection{{server, client, true}, {server, client, true}, {server6, client6, true}, {upstream, client, false}}
	if got, err := Connections(dir); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	if err := os.WriteFile(filepath.Join(dir, filesImage), b[:len(b)-1], 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Connections(dir); !errors.Is(err, ErrBadImage) {
		t.Errorf("torn images: %v", err)
	}
}

func TestRenumberChangesBothEndsAndNoOtherAddress(t *testing.T) {
	at := netip.MustParseAddrPort
	b := imageHead(magicFiles)
	for _, ends := range [][2]string{
		{"172.17.0.2:80", "10.0.0.9:41000"}, {"[::ffff:172.17.0.2]:80", "[::ffff:172.17.0.2]:41001"}, {"[fd00::2]:80", "[fd00::9]:41002"}, {"127.0.0.1:80", "127.0.0.1:41003"},
	} {
		b = withRecord(b, socketEntry(unix.SOCK_STREAM, unix.IPPROTO_TCP, tcpEstablished, at(ends[0]), at(ends[1])))
	}
	dir := t.TempDir()
	to := map[netip.Addr]netip.Addr{netip.MustParseAddr("172.17.0.2"): netip.MustParseAddr("172.17.200.3"), netip.MustParseAddr("fd00::2"): netip.MustParseAddr("fd00::3")}
	if err := errors.Join(os.WriteFile(filepath.Join(dir, filesImage), b, 0o600), Renumber(dir, to)); err != nil {
		t.Fatal(err)
	}
	want := []Connection{
		{Local: at("172.17.200.3:80"), Peer: at("10.0.0.9:41000")}, {Local: at("172.17.200.3:80"), Peer: at("172.17.200.3:41001")},
		{Local: at("[fd00::3]:80"), Peer: at("[fd00::9]:41002")}, {Local: at("127.0.0.1:80"), Peer: at("127.0.0.1:41003")},
	}
	if got, err := Connections(dir); err != nil || !slices.Equal(got, want) {
		t.Errorf("the connections are %v: %v", got, err)
	}
}
