package image

import (
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// connectedFiles has an outgoing TCP connection, and a unix stream whose peer is outside.
func connectedFiles() []byte {
	const unixField, loopback = 16, 0x0100007f
	tcp := withNumbers(nil, 1, 1, 2, 11, 4, unix.SOCK_STREAM, 5, unix.IPPROTO_TCP, 6, tcpEstablished, 7, 4000, 8, 5432, 11, loopback, 12, loopback)
	client := withNumbers(nil, 1, 2, 2, 12, 3, unix.SOCK_STREAM, 4, tcpEstablished, 8, 13)
	server := withText(withNumbers(nil, 1, 3, 2, 13, 6, unixExtern), 11, "/run/service\x00")
	out := withRecord(imageHead(magicFiles), withText(withNumbers(nil, 1, typeInet, 2, 1), 4, string(tcp)))
	out = withRecord(out, withText(withNumbers(nil, 1, typeUnix, 2, 2), unixField, string(client)))
	return withRecord(out, withText(withNumbers(nil, 1, typeUnix, 2, 3), unixField, string(server)))
}

func TestACutTakesOnlyItsConnectionOutOfTheImages(t *testing.T) {
	dir := dirWithFiles(t, connectedFiles())
	all, err := Ends(dir)
	if err != nil || len(all) != 2 || all[0].Peer.Port() != 5432 || all[0].Inside || all[1].Path != "/run/service" {
		t.Fatalf("the ends are %+v: %v", all, err)
	}
	for len(all) > 0 {
		if err := Cut(dir, all[:1]); err != nil {
			t.Fatal(err)
		}
		all = all[1:]
		if left, err := Ends(dir); err != nil || len(left) != len(all) || len(all) > 0 && left[0] != all[0] {
			t.Fatalf("%+v are left, not %+v: %v", left, all, err)
		}
	}
}

func TestAClientThatWaitsAtAListenerOutsideIsAnEnd(t *testing.T) {
	const unixField, listener, outside = 16, 20, 99
	out := imageHead(magicFiles)
	for id, socket := range [][]uint64{{listener, tcpListen, 0}, {21, tcpEstablished, listener}, {22, tcpEstablished, outside}, {23, tcpClose, 0}} {
		entry := withNumbers(nil, 1, uint64(id), 2, socket[0], 3, unix.SOCK_STREAM, 4, socket[1], 8, socket[2])
		out = withRecord(out, withText(withNumbers(nil, 1, typeUnix, 2, uint64(id)), unixField, string(entry)))
	}
	dir := dirWithFiles(t, out)
	all, err := Ends(dir)
	if err != nil || len(all) != 1 || all[0].Inode != 22 || !all[0].Waiting {
		t.Fatalf("the ends are %+v: %v", all, err)
	}
	if err := Cut(dir, all); err != nil {
		t.Fatal(err)
	}
	if left, err := Ends(dir); err != nil || len(left) != 0 {
		t.Errorf("%+v are left: %v", left, err)
	}
}

func TestAConnectionGetsAnotherLocalEnd(t *testing.T) {
	dir := dirWithFiles(t, connectedFiles())
	all, err := Ends(dir)
	if err != nil {
		t.Fatal(err)
	}
	all[0].Local = netip.MustParseAddrPort("10.88.0.1:61000")
	if err := Readdress(dir, all[:1]); err != nil {
		t.Fatal(err)
	}
	if now, err := Ends(dir); err != nil || !slices.Equal(now, all) {
		t.Errorf("the ends are %+v, not %+v: %v", now, all, err)
	}
}

func FuzzEnds(f *testing.F) {
	f.Add(connectedFiles())
	f.Fuzz(func(t *testing.T, image []byte) { // nothing may panic
		dir := dirWithFiles(t, image)
		if all, err := Ends(dir); err == nil {
			_ = Readdress(dir, all)
			_ = Cut(dir, all)
		}
		_ = Blank(dir, func(string) bool { return true }, nil)
	})
}
