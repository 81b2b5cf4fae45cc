package queue

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/nft"
	"drover/testenv/testwait"
	"drover/worker/network"
)

// blackout does to a queue what a move does until its tree is dumped.
func (l *lan) blackout(q *Queue) {
	l.check(q.Requests())
	l.check(q.All())
	l.do(l.source, network.Fence)
	l.check(q.End())
}

func TestPacketsFollowTheAddress(t *testing.T) {
	eachAddress(t, func(l *lan) {
		old, moved, q := l.serve(l.source), l.serve(l.target), l.queue()
		datagrams := l.numbered(old)
		l.blackout(q)
		l.request()
		datagrams.send(500, 100)
		datagrams.send(1, 4000) // in three fragments
		l.await(q, request, 1)
		l.await(q, datagram, 503)
		l.noRetransmissions()
		l.nothingArrived(moved)

		l.do(l.target, network.Open)
		l.do(l.target, network.Announce)
		datagrams.expect(moved)
		c, err := moved.Accept()
		l.check(err)
		c.Close()

		l.do(l.target, network.Announce)
		q.Close()
		datagrams.send(1, 8)
		datagrams.expect(moved) // so none has come twice
		l.nothingArrived(old)
	})
}

func TestNoDatagramOvertakesThoseOfTheSource(t *testing.T) {
	eachAddress(t, func(l *lan) {
		old, moved, q := l.serve(l.source), l.serve(l.target), l.queue()
		datagrams := l.numbered(old)
		l.blackout(q)
		datagrams.send(50, 8)
		testwait.Until(l.t, "the datagrams wait", func() bool { return q.Datagrams().Count == 50 })

		before := l.contents(l.target.NetNS)
		follower, err := follow(l.target, q.Datagrams(), time.Hour, slog.Default())
		l.check(err)
		l.t.Cleanup(follower.Close)
		l.do(l.target, network.Open)
		l.check(network.Within(l.client, func() error { // the client is quicker than the source
			link, err := netlink.LinkByName("eth0")
			if err != nil {
				return err
			}
			return netlink.NeighSet(&netlink.Neigh{
				LinkIndex: link.Attrs().Index, IP: l.target.Addr.AsSlice(), HardwareAddr: follower.link.mac, State: netlink.NUD_PERMANENT,
			})
		}))
		datagrams.send(50, 8)
		l.await(follower, datagram, 50)
		l.do(l.target, network.Announce)
		datagrams.expect(moved)
		testwait.Until(l.t, "the target's queue is gone", func() bool { return slices.Equal(l.contents(l.target.NetNS), before) })
	})
}

func TestATargetGivesUpOnADeadSource(t *testing.T) {
	l := newLAN(t, "10.9.0.%d/24", true)
	moved := l.serve(l.target)
	if err := Follow(l.target, Datagrams{Count: 1, From: []byte{1}}, slog.Default()); errs.KindOf(err) != errs.Invalid {
		t.Errorf("a short MAC address: %v", err)
	}
	l.do(l.source, network.Fence)
	l.check(Follow(l.target, Datagrams{Count: 1, From: network.HolderMAC(l.source.NetNS, l.source.Addr)}, slog.Default()))
	l.do(l.target, network.Open)
	l.numbered(moved)
}

func TestPacketsReachTheTreeAfterARollback(t *testing.T) {
	eachAddress(t, func(l *lan) {
		// The packets must pass the firewall, by the link that they came by.
		const udpLengthAt, forbiddenSize = 4, 13
		l.drop(l.source.NetNS, nftables.ChainHookInput,
			nft.Not(nft.FromLink("eth0")), slices.Concat(nft.IsUDP, nft.TransportHeaderHas(udpLengthAt, []byte{0, 8 + forbiddenSize})))
		s, before := l.serve(l.source), l.contents(l.source.NetNS)
		datagrams, client, q := l.numbered(s), l.dial("tcp"), l.queue()
		accepted, err := s.Accept()
		l.check(err)
		defer accepted.Close()
		l.blackout(q)
		said := bytes.Repeat([]byte("0123456789"), 500) // one large segment, until the queue cuts it
		client.Write(said)
		l.request()
		datagrams.Write(make([]byte, forbiddenSize))
		datagrams.send(500, 100)
		datagrams.send(1, 4000)
		l.await(q, segment, 5)
		l.await(q, datagram, 504)
		l.noRetransmissions()
		l.nothingArrived(s)

		l.do(l.source, network.Unfence)
		l.check(q.Resume())
		datagrams.send(1, 8)
		datagrams.expect(s)
		heard := make([]byte, len(said))
		accepted.SetDeadline(time.Now().Add(testwait.Limit))
		if _, err := io.ReadFull(accepted, heard); err != nil || !bytes.Equal(heard, said) {
			l.t.Errorf("the server has not got what the client sent: %v", err)
		}
		c, err := s.Accept()
		l.check(err)
		c.Close()

		q.Close()
		if now := l.contents(l.source.NetNS); !slices.Equal(now, before) {
			l.t.Errorf("%q has become %q", before, now)
		}
	})
}

func TestNewConnectionsWaitThroughAFailedFreeze(t *testing.T) {
	l := newLAN(t, "10.9.0.%d/24", true)
	s, q := l.serve(l.source), l.queue()
	l.check(q.Requests())
	datagrams := l.numbered(s)
	l.request()
	l.await(q, request, 1)
	l.noRetransmissions()
	for range 2 {
		l.check(q.All())
		datagrams.send(5, 8)
		l.await(q, datagram, 5)
		l.check(q.Resume())
		l.check(q.Requests())
		datagrams.expect(s)
		if n := count(q, everything); n != 1 {
			t.Errorf("%d packets wait", n)
		}
	}
	l.check(q.End())
	c, err := s.Accept()
	l.check(err)
	c.Close()
}

func TestNoPacketOfAQueuePassesAFence(t *testing.T) {
	eachAddress(t, func(l *lan) {
		old, held := l.serve(l.source), l.serve(l.target)
		datagrams := l.numbered(old)
		for _, passOn := range []func(*Queue){
			func(q *Queue) { l.check(q.Resume()) },
			func(*Queue) { l.do(l.target, network.Announce) },
		} {
			q := l.queue()
			l.blackout(q)
			datagrams.send(5, 8)
			l.await(q, datagram, 5)
			passOn(q)
			testwait.Until(l.t, "the packets are passed on", func() bool { return count(q, everything) == 0 })
			q.Close()
		}
		l.nothingArrived(old)
		l.nothingArrived(held)
	})
}

func TestAHostKeepsOnlyWhatComesForTheAddressByItsLink(t *testing.T) {
	l := newLAN(t, "10.9.0.%d/24", false)
	s, q := l.serve(l.source), l.queue()
	l.check(q.All())
	l.check(network.Within(l.source.NetNS, func() error {
		c, err := net.Dial("udp", l.port().String())
		if err == nil {
			defer c.Close()
			_, err = c.Write([]byte("home"))
		}
		return err
	}))
	(&numbered{lan: l}).next(s)
	l.source.Addr = l.source.Addr.Next()
	l.addAddress(l.source.NetNS, l.source.Addr.String()+"/24")
	s = l.serve(l.source)
	datagrams, second := l.numbered(s), l.queue()
	l.check(second.All())
	datagrams.send(5, 8)
	l.await(second, datagram, 5)
	if n := count(q, everything); n > 0 {
		t.Errorf("%d packets wait for the wrong address", n)
	}
}

func TestBeyondItsLimitAQueueTakesNoMorePackets(t *testing.T) {
	const size = 1400
	l := newLAN(t, "10.9.0.%d/24", true)
	s, q := l.serve(l.source), l.queue()
	datagrams := l.numbered(s)
	l.check(q.All())
	for full := false; !full; {
		if datagrams.send(100, size); datagrams.sent > 2*maxBytes/size {
			t.Fatalf("%d datagrams have not filled the queue", datagrams.sent)
		}
		q.change(func() error { q.catchUpLocked(); full = q.full; return nil })
	}
	kept := count(q, datagram)
	if kept*size > maxBytes || kept*size < maxBytes*3/4 {
		t.Errorf("%d datagrams wait", kept)
	}
	last := datagrams.sent
	datagrams.send(1, 8)
	testwait.Until(t, "a further datagram passes", func() bool { return datagrams.next(s) == last }) // there is no fence
	l.check(q.Resume())
	datagrams.sent = datagrams.received + uint32(kept)
	datagrams.expect(s)
}

func TestTheRulesOfAWorkerThatHangsExpire(t *testing.T) {
	l := newLAN(t, "10.9.0.%d/24", true)
	q := l.queue()
	l.check(q.All())
	for _, set := range []*nftables.Set{q.rules.requests, q.rules.all} {
		protocols, err := q.rules.c.GetSetElements(set)
		l.check(err)
		for _, p := range protocols {
			if p.Expires <= 0 || p.Expires > takeFor {
				t.Errorf("protocol %d of set %s expires in %s", p.Key, set.Name, p.Expires)
			}
		}
		if len(protocols) == 0 {
			t.Errorf("set %s is empty", set.Name)
		}
	}
}

// tcp returns an IPv4 packet with a segment.
func tcp(port, sequence, flags byte, data string) packet {
	p := make(packet, ipv4Header+tcpHeader)
	p[0], p[9], p[21], p[27], p[32], p[33] = 0x45, unix.IPPROTO_TCP, port, sequence, 5<<4, flags
	return append(p, data...)
}

func TestARetransmissionDoesNotWaitBesideItsOriginal(t *testing.T) {
	const syn, ack, fin = 0x02, 0x10, 0x11
	udp := tcp(1, 1, 0, "same")
	udp[9] = unix.IPPROTO_UDP
	distinct := []packet{
		tcp(1, 0, syn, ""), tcp(2, 0, syn, ""), tcp(1, 1, ack, "a"), tcp(1, 1, ack, "ab"), tcp(1, 2, ack, "b"), tcp(1, 3, fin, ""),
	}
	alike := []packet{tcp(1, 3, ack, ""), tcp(1, 3, ack, ""), udp, udp}
	var b backlog
	for _, p := range slices.Concat(distinct, distinct, alike) {
		b.add(p)
	}
	got := b.takeUnless(func(packet) bool { return false })
	if want := slices.Concat(distinct, alike); !slices.EqualFunc(got, want, slices.Equal) || b.bytes != 0 {
		t.Errorf("%d packets have waited, not %d, and %d bytes are left", len(got), len(want), b.bytes)
	}
}

func FuzzPacket(f *testing.F) {
	f.Add([]byte(tcp(1, 1, 0x02, "data")))
	f.Add(slices.Concat([]byte{0x60, 6: unix.IPPROTO_DSTOPTS, 39: 0}, []byte{unix.IPPROTO_FRAGMENT, 7: 0}, []byte{unix.IPPROTO_UDP, 7: 0}))
	f.Fuzz(func(t *testing.T, p []byte) {
		var b backlog
		b.add(p)
		if _, repeated := packet(p).transmission(); repeated && packet(p).kind() == datagram {
			t.Error("a datagram counts as a retransmission")
		}
	})
}
