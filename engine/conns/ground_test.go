package conns

import (
	"net/netip"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func opened(t testing.TB) func(fd int, err error) int {
	return func(fd int, err error) int {
		t.Helper()
		must(t, err)
		t.Cleanup(func() { unix.Close(fd) })
		return fd
	}
}

// pair is both ends of a connection over loopback.
type pair struct{ server, client int }

// connect makes n connections in this process. They end with a reset, so that nothing of them outlasts the test.
func connect(t testing.TB, address string, n int) []pair {
	t.Helper()
	at, family := netip.AddrPortFrom(netip.MustParseAddr(address), 0), uint16(unix.AF_INET6)
	if at.Addr().Is4() {
		family = unix.AF_INET
	}
	listener := opened(t)(newSocket(int(family), 0))
	must(t, unix.Bind(listener, socketAddress(family, at)))
	must(t, unix.Listen(listener, 1))
	bound, err := unix.Getsockname(listener)
	must(t, err)
	all := make([]pair, n)
	for i := range all {
		all[i].client = opened(t)(newSocket(int(family), 0))
		must(t, unix.SetsockoptLinger(all[i].client, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}))
		must(t, unix.Connect(all[i].client, bound))
		server, _, err := unix.Accept4(listener, unix.SOCK_CLOEXEC)
		all[i].server = opened(t)(server, err)
	}
	t.Cleanup(func() {
		for _, p := range all {
			_ = unix.SetsockoptLinger(p.server, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
		}
	})
	return all
}

func newEpoll(t testing.TB, watched ...int) int {
	t.Helper()
	epoll := opened(t)(unix.EpollCreate1(unix.EPOLL_CLOEXEC))
	for _, fd := range watched {
		must(t, unix.EpollCtl(epoll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(fd)}))
	}
	return epoll
}

// chooseHere returns what Choose hides of this process.
func chooseHere(t testing.TB) (image.Carried, map[int]bool) {
	t.Helper()
	c, err := Choose([]int{os.Getpid()}, nil)
	must(t, err)
	hidden := map[int]bool{}
	for _, fd := range c.Hidden[os.Getpid()].Hidden {
		hidden[fd] = true
	}
	return c.Carried, hidden
}
