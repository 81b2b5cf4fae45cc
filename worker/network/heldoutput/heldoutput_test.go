package heldoutput

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/testenv/testseed"
	"drover/worker/network"
)

// Times for what must not happen and for what must.
const moment, ever = 30 * time.Millisecond, 2 * time.Minute

func check(err error) {
	if err != nil {
		panic(err) //nolint:forbidigo // it fails the test
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// twoNetworks moves the test's goroutine into a new network for good, and returns the path of another one at the far
// end of a link. The test has the addresses that end in 1.
func twoNetworks(t *testing.T) (netns string) {
	runtime.LockOSThread()
	check(unix.Unshare(unix.CLONE_NEWNET))
	far := must(os.Open("/proc/thread-self/ns/net"))
	t.Cleanup(func() { far.Close() })
	check(unix.Unshare(unix.CLONE_NEWNET))
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "end1"
	check(netlink.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: "end2", PeerNamespace: netlink.NsFd(far.Fd())}))
	up := func(n string) error {
		link := must(netlink.LinkByName("end" + n))
		for _, text := range []string{"10.9.0." + n + "/24", "fd09::" + n + "/64"} {
			addr := must(netlink.ParseAddr(text))
			addr.Flags = unix.IFA_F_NODAD
			check(netlink.AddrAdd(link, addr))
		}
		return netlink.LinkSetUp(link)
	}
	netns = fmt.Sprintf("/proc/self/fd/%d", far.Fd())
	check(up("1"))
	check(network.Within(netns, func() error { return up("2") }))
	return netns
}

// connect returns the ends of a connection from the far network to the test's.
func connect(t *testing.T, netns, protocol, address string) (inside, outside net.Conn) {
	dial := func() error { inside = must(net.Dial(protocol, address)); return nil }
	if protocol == "udp" {
		outside = must(net.ListenPacket(protocol, address)).(net.Conn)
		check(network.Within(netns, dial))
	} else {
		l := must(net.Listen(protocol, address))
		defer l.Close()
		check(network.Within(netns, dial))
		outside = must(l.Accept())
	}
	t.Cleanup(func() { inside.Close(); outside.Close() })
	return inside, outside
}

// expect reads a text from a connection; "" expects silence.
func expect(t *testing.T, c net.Conn, want string) {
	t.Helper()
	within, b := ever, make([]byte, 100)
	if want == "" {
		within = moment
	}
	check(c.SetReadDeadline(time.Now().Add(within)))
	if n, err := c.Read(b); string(b[:n]) != want {
		t.Fatalf("got %q (%v), want %q", b[:n], err, want)
	}
}

func TestOnlyOutputBeforeAMarkIsReleased(t *testing.T) {
	for _, c := range [][2]string{{"tcp", "10.9.0.1:80"}, {"tcp", "[fd09::1]:80"}, {"udp", "10.9.0.1:80"}} {
		t.Run(c[0]+" "+c[1], func(t *testing.T) {
			netns := twoNetworks(t)
			inside, outside := connect(t, netns, c[0], c[1])
			p := must(Open(netns))
			defer p.Close()
			fmt.Fprint(inside, "covered")
			<-p.Waiting()
			mark := p.Pause()
			p.Resume()
			fmt.Fprint(inside, "later")
			<-p.Waiting()
			expect(t, outside, "")
			p.Release(mark)
			expect(t, outside, "covered")
			expect(t, outside, "")
			p.Flush()
			check(Remove(netns))
			expect(t, outside, "later")
		})
	}
}

func TestInputWaitsDuringAPause(t *testing.T) {
	netns := twoNetworks(t)
	inside, outside := connect(t, netns, "tcp", "10.9.0.1:80")
	p := must(Open(netns))
	defer p.Close()
	p.Pause()
	fmt.Fprint(outside, "request")
	expect(t, inside, "")
	p.Resume()
	expect(t, inside, "request")
}

func TestNothingLeavesWithoutAReaderAndTheNextOneGoesOn(t *testing.T) {
	check(Probe())
	netns := twoNetworks(t)
	inside, outside := connect(t, netns, "tcp", "10.9.0.1:80")
	must(Open(netns)).Close()
	sent, got := make([]byte, 4<<20), make(chan []byte)
	must(testseed.Bytes(t).Read(sent))
	must(inside.Write(sent[:10]))
	expect(t, outside, "")
	p := must(Open(netns))
	defer p.Close()
	check(outside.SetReadDeadline(time.Now().Add(ever)))
	go func() { _, _ = inside.Write(sent[10:]); inside.Close() }()
	go func() { b, _ := io.ReadAll(outside); got <- b }()
	for {
		select {
		case <-p.Waiting():
			p.Flush()
		case b := <-got:
			if !bytes.Equal(b, sent) {
				t.Errorf("got %d of %d bytes, or others", len(b), len(sent))
			}
			return
		}
	}
}

func TestOnlyARepeatedBareACKIsNoNews(t *testing.T) {
	var a acks
	for i, c := range []struct {
		port, ack, flags byte
		data             int
		want             bool
	}{
		{1, 1, 0x10, 0, false}, {1, 1, 0x10, 0, true}, {1, 2, 0x10, 0, false}, {1, 2, 0x10, 1, false},
		{1, 2, 0x11, 0, false}, {2, 2, 0x10, 0, false},
	} {
		b := make([]byte, headers+c.data)
		b[0], b[21], b[31], b[32], b[33] = 0x45, c.port, c.ack, 5<<4, c.flags
		if a.age(); a.repeats(b) != c.want {
			t.Errorf("segment %d: want %t", i, c.want)
		}
	}
}
