package sockets

import (
	"errors"
	"net/netip"
	"os"
	"runtime"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// ownNetwork moves the test's thread into a new network namespace, whose link eth0 has 10.0.0.50 and fd07::50. The
// thread ends with the test.
func ownNetwork(t *testing.T) {
	t.Helper()
	runtime.LockOSThread()
	must(t, unix.Unshare(unix.CLONE_NEWNET))
	link := &netlink.Veth{LinkAttrs: netlink.NewLinkAttrs(), PeerName: "far"}
	link.Name = "eth0"
	must(t, netlink.LinkAdd(link))
	for _, address := range []string{"10.0.0.50/24", "fd07::50/64"} {
		a, err := netlink.ParseAddr(address)
		must(t, err)
		a.Flags = unix.IFA_F_NODAD
		must(t, netlink.AddrAdd(link, a))
	}
	must(t, netlink.LinkSetUp(link))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, family, kind int) int {
	t.Helper()
	fd, err := unix.Socket(family, kind|unix.SOCK_CLOEXEC, 0)
	must(t, err)
	t.Cleanup(func() { unix.Close(fd) })
	return fd
}

func TestARestoredConnectionGetsItsSegmentSize(t *testing.T) {
	ownNetwork(t)
	for _, c := range []struct {
		family int
		peer   unix.Sockaddr
		want   uint32 // the MTU less headers and timestamps
	}{
		{unix.AF_INET, &unix.SockaddrInet4{Addr: [4]byte{10, 0, 0, 9}, Port: 1}, 1448},
		{unix.AF_INET6, &unix.SockaddrInet6{Addr: netip.MustParseAddr("::ffff:10.0.0.9").As16(), Port: 2}, 1448},
		{unix.AF_INET6, &unix.SockaddrInet6{Addr: netip.MustParseAddr("fd07::9").As16(), Port: 3}, 1428},
	} {
		fd := open(t, c.family, unix.SOCK_STREAM)
		must(t, errors.Join( // as CRIU does it
			unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR, 1), unix.Connect(fd, c.peer),
			unix.SetsockoptTCPRepairOpt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR_OPTIONS, []unix.TCPRepairOpt{{Code: unix.TCPOPT_MAXSEG, Val: 1460}})))
		size := func() uint32 {
			info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
			must(t, err)
			return info.Snd_mss
		}
		before := size()
		must(t, NewTree([]int{os.Getpid()}).FixSegments(map[Descriptor]bool{DescriptorOf(os.Getpid(), fd): c.want == 1448}))
		if got := size(); got != c.want {
			t.Errorf("to %v: segments of %d bytes, %d before; want %d", c.peer, got, before, c.want)
		}
	}
}
