package queue

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"drover/internal/linux/nfqueue"
	"drover/internal/linux/nft"
	"drover/internal/linux/rawnl"
	"drover/worker/network"
)

const (
	// A Queue takes the first free one of these netfilter queues.
	firstQueue, queues = 0xc200, 256
	// These bound what the kernel keeps until a Queue reads it.
	queueLength, socketBuffer = 1 << 14, 8 << 20
	// priority comes before the fences, and before fragments are reassembled.
	priority = -500
)

// rules is a table that takes packets out of the network, and the netfilter queue that it sends them to.
type rules struct {
	packets *nfqueue.Conn
	number  uint16

	c     *nftables.Conn
	owner io.Closer
	// The sets have the protocols of which requests are taken, and of which all packets are.
	requests, all *nftables.Set
	taken         kind
}

// addRules adds rules for the packets that arrive by a link, except from source, which may be nil. They take none yet.
func addRules(l *link, source net.HardwareAddr) (*rules, error) {
	r := &rules{}
	return r, network.Within(l.NetNS, func() (err error) {
		if r.packets, err = nfqueue.Open(socketBuffer); err != nil {
			return err
		}
		table := &nftables.Table{Family: nftables.TableFamilyINet}
		if err = r.bind(); err == nil {
			table.Name = fmt.Sprintf("drover-queue-%x", r.number)
			r.c, r.owner, err = nft.Own(table)
		}
		if err != nil {
			r.packets.Close()
			return err
		}
		if err = nft.WithQueues(func(to nft.ToQueue) error { return r.fill(table, l, source, to(r.number, true)) }); err != nil {
			r.close()
		}
		return err
	})
}

// bind takes a free queue.
func (r *rules) bind() (err error) {
	for r.number = firstQueue; r.number < firstQueue+queues; r.number++ {
		if err = r.packets.Bind(r.number, queueLength, true); !errors.Is(err, unix.EPERM) {
			break
		}
	}
	return err
}

func (r *rules) fill(t *nftables.Table, l *link, source net.HardwareAddr, enqueue nft.Part) error {
	// The library would take the ids from a counter that it does not lock.
	r.requests = &nftables.Set{Table: t, Name: "requests", ID: 1, KeyType: nftables.TypeInetProto, HasTimeout: true, Timeout: takeFor}
	r.all = &nftables.Set{Table: t, Name: "all", ID: 2, KeyType: nftables.TypeInetProto, HasTimeout: true, Timeout: takeFor}
	if err := errors.Join(r.c.AddSet(r.requests, nil), r.c.AddSet(r.all, nil)); err != nil {
		return err
	}
	chain := r.c.AddChain(&nftables.Chain{
		Table: t, Name: "in", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityRef(priority),
	})
	add := func(parts ...nft.Part) {
		r.c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: slices.Concat(parts...)})
	}
	// A packet from another link must not reach a firewall as if it had come by this one.
	elsewhere := nft.Not(nft.MetaIs(expr.MetaKeyIIF, rawnl.U32(uint32(l.index))))
	if l.Own { // after a move, its last host is a neighbour like any other
		add(elsewhere, nft.Not(nft.FromLink(network.HomeLink)), nft.Accept)
	} else {
		add(elsewhere, nft.Accept)
		add(nft.Not(nft.FamilyOf(l.Addr)), nft.Accept)
		add(nft.Not(nft.AddressIs(nft.Destination, l.Addr)), nft.Accept)
	}
	add(nft.Not(nft.MetaIs(expr.MetaKeyPKTTYPE, []byte{unix.PACKET_HOST})), nft.Accept)
	add(nft.FromMAC(deliveryMAC), nft.Accept)
	if source != nil {
		add(nft.FromMAC(source), nft.Accept)
	}
	add(nft.IsSYN, nft.ProtocolIn(r.requests), enqueue)
	add(nft.ProtocolIn(r.all), enqueue)
	return r.c.Flush()
}

// take makes the rules take these kinds of packet, and no others. Each is taken for takeFor after it was first named.
func (r *rules) take(kinds kind) (err error) {
	if r.taken&request != 0 && kinds&request == 0 {
		r.c.FlushSet(r.requests)
	}
	if r.taken&^kinds&^request != 0 {
		r.c.FlushSet(r.all)
		r.taken &= request
	}
	for _, element := range []struct {
		kind
		set      *nftables.Set
		protocol byte
	}{{request, r.requests, unix.IPPROTO_TCP}, {segment, r.all, unix.IPPROTO_TCP}, {datagram, r.all, unix.IPPROTO_UDP}} {
		if kinds&^r.taken&element.kind != 0 {
			err = errors.Join(err, r.c.SetAddElements(element.set, []nftables.SetElement{{Key: []byte{element.protocol}}}))
		}
	}
	r.taken = kinds
	return errors.Join(err, r.c.Flush())
}

// read returns copies of up to n packets, and has the kernel drop its own.
func (r *rules) read(n int) (all []packet) {
	var last uint32
	for len(all) < n {
		p, ok := r.packets.Next()
		if !ok {
			break
		}
		all, last = append(all, p.Data), p.ID
	}
	if len(all) > 0 {
		r.packets.DecideUpTo(r.number, nfqueue.Drop, last)
	}
	return all
}

// close removes the table first, because its name is free once the queue is.
func (r *rules) close() {
	r.owner.Close()
	r.packets.Close()
}
