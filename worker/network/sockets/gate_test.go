package sockets

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func gateMust[T any](v T, err error) T {
	if err != nil {
		panic(err) //nolint:forbidigo // it fails the test
	}
	return v
}

// gateOwnNetwork moves the test's goroutine into a new network for good, and returns this process as a tree in it.
func gateOwnNetwork(t *testing.T) GatedTree {
	t.Helper()
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatalf("this test needs root: %v", err)
	}
	if err := netlink.LinkSetUp(gateMust(netlink.LinkByName("lo"))); err != nil {
		t.Fatal(err)
	}
	return GatedTree{Name: "web", Pids: []int{os.Getpid()}}
}

func listen(t *testing.T, address string) net.Listener {
	var c net.ListenConfig
	c.SetMultipathTCP(false)
	l := gateMust(c.Listen(t.Context(), "tcp", address))
	t.Cleanup(func() { l.Close() })
	return l
}

// Times for what must not happen and for what must.
const moment, ever = 50 * time.Millisecond, time.Minute

func reaches(address string, within time.Duration) bool {
	c, err := net.DialTimeout("tcp", address, within)
	return err == nil && c.Close() == nil
}

func drains(t *testing.T, g *Gate, within time.Duration) bool {
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	err := g.Drain(ctx)
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
	return err == nil
}

func TestAGateHoldsBackTheTreesConnectionsAloneAndLeavesNothing(t *testing.T) {
	tree := gateOwnNetwork(t)
	for _, at := range []string{"127.0.0.1:80", "[::1]:81", ":82"} {
		listen(t, at)
	}
	if gateMust(ShutGate(GatedTree{Name: "other"})) != nil {
		t.Error("a tree without ports has a gate")
	}
	g := gateMust(shut(tree, time.Hour))
	for _, other := range []string{"127.0.0.2:80", "127.0.0.1:83"} {
		if listen(t, other); !reaches(other, ever) {
			t.Errorf("%s is not the tree's, and is held back", other)
		}
	}
	if g.timeout = time.Hour; !drains(t, g, ever) {
		t.Error("it waits for the connections of others")
	}
	for _, own := range []string{"127.0.0.1:80", "[::1]:81", "127.0.0.1:82"} {
		if reaches(own, moment) {
			t.Errorf("%s is not held back", own)
		}
	}
	g.Open() // which only closes a socket, as the death of the process does
	if left := gateMust(gateMust(nftables.New()).ListTables()); len(left) > 0 || !reaches("127.0.0.1:80", ever) {
		t.Errorf("it was opened, and has left %v", left)
	}
}

func TestAGateThatNobodyOpensExpires(t *testing.T) {
	tree := gateOwnNetwork(t)
	listen(t, "127.0.0.1:80")
	defer gateMust(shut(tree, moment)).Open()
	if !reaches("127.0.0.1:80", ever) {
		t.Error("it still holds connections back")
	}
}

func TestDrainingWaitsForWhatIsNotAcceptedOrNotSent(t *testing.T) {
	tree := gateOwnNetwork(t)
	l := listen(t, "127.0.0.1:80")
	client := gateMust(net.Dial("tcp", "127.0.0.1:80"))
	defer client.Close()
	g := gateMust(ShutGate(tree))
	defer g.Open()
	stranded := func(wantAll, wantFresh int) {
		t.Helper()
		if all, fresh, err := g.Stranded(); all != wantAll || fresh != wantFresh || err != nil {
			t.Errorf("%d are stranded, %d of them fresh, %v; want %d and %d", all, fresh, err, wantAll, wantFresh)
		}
	}
	if g.timeout = time.Hour; drains(t, g, moment) {
		t.Error("it does not wait for a connection to be accepted")
	}
	stranded(1, 1)
	server := gateMust(l.Accept())
	if !drains(t, g, ever) {
		t.Error("it waits for a connection that the tree has")
	}
	_ = gateMust(server.(*net.TCPConn).SyscallConn()).Control(func(fd uintptr) {
		for err := error(nil); !errors.Is(err, unix.EAGAIN); {
			_, err = unix.Write(int(fd), make([]byte, 1<<20))
		}
	})
	server.Close()
	stranded(1, 1)
	if drains(t, g, moment) {
		t.Error("it does not wait for an answer to be sent")
	}
	if g.timeout = 0; !drains(t, g, ever) {
		t.Error("it does not give up a client that does not read")
	}
	stranded(1, 0)
	gateMust(io.Copy(io.Discard, client))
	stranded(0, 0)
}
