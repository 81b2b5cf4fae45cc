package conns

import (
	"os"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/socktab"
	"drover/internal/linux/thread"
)

// newStash returns a stash in a new network namespace that has loopback.
func newStash(t *testing.T) (s *Stash) {
	t.Helper()
	must(t, thread.Doomed(func() error { return unix.Unshare(unix.CLONE_NEWNET) }, func() (err error) {
		if err := netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}}); err != nil {
			return err
		}
		s, err = NewStash(unix.Gettid())
		return err
	}))
	t.Cleanup(func() { must(t, s.Close()) })
	return s
}

// follows updates a stash with this process's quiet connections, and returns how many copies it has kept and how many it has.
func follows(t *testing.T, s *Stash) (kept, has int) {
	t.Helper()
	list, err := new(Lister).Quiet([]int{os.Getpid()})
	must(t, err)
	kept, err = s.Update(list)
	must(t, err)
	must(t, s.Wait())
	var copies []socktab.TCP
	must(t, inNetwork(s.network, func() (err error) { copies, err = socktab.ListTCP(socktab.Connected); return err }))
	for _, c := range copies {
		if !slices.Contains(list.Connections(), image.Connection{Local: c.Local, Peer: c.Remote}) {
			t.Errorf("the copy of %s to %s is left", c.Local, c.Remote)
		}
	}
	return kept, len(copies)
}

func TestAStashRebuildsOnlyWhatHasChanged(t *testing.T) {
	const sockets = 2 * Least
	all, s := connect(t, "127.0.0.1", Least), newStash(t)
	for _, step := range []struct {
		what      string
		change    func() error
		kept, has int
	}{
		{"at first", func() error { return nil }, 0, sockets},
		{"nothing", func() error { return nil }, sockets, sockets},
		{"an option", func() error { return unix.SetsockoptInt(all[0].server, unix.SOL_TCP, unix.TCP_NODELAY, 1) }, sockets - 1, sockets},
		{"a flag", func() error { return unix.SetNonblock(all[1].server, true) }, sockets - 1, sockets},
		{"one is no longer quiet", func() error { return unix.Shutdown(all[2].server, unix.SHUT_RD) }, sockets - 1, sockets - 1},
		{"a default of the target", func() error {
			return inNetwork(s.network, func() error { return os.WriteFile("/proc/sys/net/ipv4/tcp_keepalive_time", []byte("77"), 0) })
		}, 0, sockets - 1},
	} {
		must(t, step.change())
		if kept, has := follows(t, s); kept != step.kept || has != step.has {
			t.Errorf("%s: it has kept %d of %d copies, want %d of %d", step.what, kept, has, step.kept, step.has)
		}
	}
}

func TestAStashStaysWithinItsLimitOfDescriptors(t *testing.T) {
	connect(t, "127.0.0.1", Least)
	s := newStash(t)
	s.room = 10
	for range 2 {
		if _, has := follows(t, s); has != s.room {
			t.Errorf("it has %d copies, want %d", has, s.room)
		}
	}
}

func TestACopyMayOfferAWindowAsLargeAsItsBuffer(t *testing.T) {
	const buffer = 4 << 20
	for _, p := range connect(t, "127.0.0.1", Least) {
		must(t, unix.SetsockoptInt(p.server, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, buffer/2))
		must(t, unix.SetsockoptInt(p.client, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, buffer/2))
	}
	s := newStash(t)
	follows(t, s)
	if clamp, err := unix.GetsockoptInt(s.copies[0][0].fd, unix.SOL_TCP, unix.TCP_WINDOW_CLAMP); err != nil || clamp < buffer/4 {
		t.Errorf("its window is limited to %d bytes (error: %v)", clamp, err)
	}
}
