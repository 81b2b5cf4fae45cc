package image

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

func someCarried() Carried {
	to := func(inode uint32, peer string) CarriedConnection {
		return CarriedConnection{Inode: inode, FD: int32(inode), TCPState: TCPState{
			Family: unix.AF_INET6, LocalAddr: netip.MustParseAddr("10.0.0.1").As16(), LocalPort: 80, PeerAddr: netip.MustParseAddr(peer).As16(), PeerPort: 9,
		}}
	}
	return Carried{Clock: 7, Options: [][]SocketOption{{{unix.SOL_TCP, unix.TCP_NODELAY, []byte{1, 0, 0, 0}}}}, Tables: []CarriedTable{{
		Pid: 2, Spare: 100, Connections: []CarriedConnection{to(3, "10.0.0.3"), to(5, "10.0.0.5"), to(6, "10.0.0.6")},
		Epolls: []Epoll{{FD: 4, Marks: CloseOnExec, Watches: []Watch{{FD: 3, Events: unix.EPOLLIN, Data: 1 << 60}}}},
	}}}
}

// carriedImages returns the images of process 2, which has these descriptors beside those of someCarried.
func carriedImages(t *testing.T, dumped ...uint64) string {
	t.Helper()
	dir, table := t.TempDir(), imageHead(magicFdinfo)
	for _, fd := range dumped {
		table = withRecord(table, withNumbers(nil, 1, 1, 2, 0, 3, typeRegular, 4, fd))
	}
	if err := errors.Join(
		WriteCarried(dir, someCarried()),
		os.WriteFile(filepath.Join(dir, filesImage), withRecord(imageHead(magicFiles), withText(withNumbers(nil, 1, typeRegular, 2, 1), fieldRegular, "")), 0o600),
		os.WriteFile(filepath.Join(dir, "ids-2.img"), withRecord(imageHead(magicIDs), withNumbers(nil, 2, 8)), 0o600),
		os.WriteFile(filepath.Join(dir, "fdinfo-8.img"), table, 0o600),
	); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestCarriedValuesHaveNoPadding(t *testing.T) {
	if binary.Size(CarriedConnection{}) != int(unsafe.Sizeof(CarriedConnection{})) || binary.Size(Watch{}) != int(unsafe.Sizeof(Watch{})) {
		t.Error("an image would have bytes of padding")
	}
}

func TestADumpThatLacksAShownDescriptorFails(t *testing.T) {
	hidden := []Hidden{{Pid: 2, Shown: []int{0, 7}, Hidden: []int{3, 4, 5, 6}}}
	for _, dumped := range [][]uint64{{}, {0}, {0, 3, 7}} {
		if AddPlaceholders(carriedImages(t, dumped...), hidden) == nil {
			t.Errorf("a dump of the descriptors %d is accepted", dumped)
		}
	}
	if err := AddPlaceholders(carriedImages(t, 0, 7), hidden); err != nil {
		t.Error(err)
	}
}

func TestCarriedConnectionsAreEditedLikeCRIUs(t *testing.T) {
	dir := carriedImages(t)
	ends, err := Ends(dir)
	if err != nil || len(ends) != 3 {
		t.Fatalf("the ends are %v: %v", ends, err)
	}
	ends[1].Local, ends[2].Peer = netip.MustParseAddrPort("10.0.0.2:81"), netip.MustParseAddrPort("10.0.0.7:10")
	err = errors.Join(Cut(dir, ends[:1]), Readdress(dir, ends[1:2]), Repeer(dir, ends[2:]),
		Renumber(dir, map[netip.Addr]netip.Addr{netip.MustParseAddr("10.0.0.1"): netip.MustParseAddr("10.9.0.1")}))
	got, unread := Connections(dir)
	want := []Connection{
		{Local: ends[1].Local, Peer: netip.MustParseAddrPort("10.0.0.5:9")},
		{Local: netip.MustParseAddrPort("10.9.0.1:80"), Peer: ends[2].Peer},
	}
	if err != nil || unread != nil || !slices.Equal(got, want) {
		t.Errorf("the connections are %v, want %v: %v", got, want, errors.Join(err, unread))
	}
}

func FuzzCarried(f *testing.F) {
	f.Add(someCarried().Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) >= 12 && int(binary.LittleEndian.Uint32(b[8:])) > len(b) {
			return // it would only allocate that much
		}
		c, err := DecodeCarried(bytes.NewReader(b))
		if err != nil {
			return
		}
		if again, err := DecodeCarried(bytes.NewReader(c.Encode())); err != nil || !reflect.DeepEqual(again, c) {
			t.Errorf("%+v reads back as %+v: %v", c, again, err)
		}
	})
}
