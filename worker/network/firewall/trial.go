package firewall

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"math"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
	"drover/internal/linux/rawnl"
	"drover/internal/wait"
	"drover/worker/network"
)

// A probe is the first packet of a client that should get in. A tap device makes it arrive on the client's link, from where it
// takes the path of any other packet. A table of the trial drops it after all other chains, before a socket or the connection
// tracker can keep anything of it, and also drops what a firewall answers. The probes of a trial have a random token, by which
// that table tells them from all other packets.
//
// The link of a container or of a cluster network's service comes only with the service. So a probe to a door behind one ends
// when the host has routed it, before the rules for input, which its clients never meet.

const (
	probesOfDoor = 3 // a client may be banned just now
	firstPort    = 40000
	sendEvery    = 100 * time.Millisecond
	sendTimes    = 5
	tokenAt      = 8 // from the start of the transport header
)

// Trial is the result of sending probes to one door.
type Trial struct {
	Door
	Client netip.Addr
	Link   string
	Passed bool
}

type trialProbe struct {
	trial          int
	client, server netip.Addr
	by             *link
}

// Try sends probes to each door that the rules seem to leave open for its clients. The service's own address is not here yet, so
// the probes go to the host's, if the rules treat that alike.
func (h *Host) Try(ctx context.Context, a Access) ([]Trial, error) {
	if !h.HasRules() {
		return nil, nil
	}
	var here, behindLinks []Reach
	for _, r := range a.Doors {
		if r.Forward == nil {
			here = append(here, r)
		} else {
			behindLinks = append(behindLinks, r)
		}
	}
	trials, err := h.try(ctx, here, math.MaxInt32-1)
	if err != nil {
		return nil, err
	}
	more, err := h.beforeRouting().try(ctx, behindLinks, math.MinInt32+1)
	return append(trials, more...), err
}

// beforeRouting returns the host with only the chains that a packet meets before it is routed.
func (h *Host) beforeRouting() *Host {
	early := *h
	early.chains = slices.DeleteFunc(slices.Clone(h.chains), func(c *chain) bool {
		return !c.isIngress() && c.family != unix.NFPROTO_BRIDGE && c.hook != unix.NF_INET_PRE_ROUTING
	})
	return &early
}

// try sends probes to some doors, and catches them at that priority among the chains for input.
func (h *Host) try(ctx context.Context, doors []Reach, caughtAt nftables.ChainPriority) (trials []Trial, err error) {
	var probes []trialProbe
	for _, r := range doors {
		if some := h.probesOf(r, len(trials)); len(some) > 0 {
			trials, probes = append(trials, Trial{Door: r.Door, Client: some[0].client, Link: some[0].by.name}), append(probes, some...)
		}
	}
	if len(probes) == 0 {
		return nil, nil
	}
	c, err := newCatcher(caughtAt)
	if err != nil {
		return nil, err
	}
	defer c.close()
	for round := range sendTimes {
		if round > 0 && !wait.Sleep(ctx, sendEvery) {
			return nil, ctx.Err()
		}
		for i, p := range probes {
			if t := trials[p.trial]; !t.Passed {
				err = errors.Join(err, c.send(p, t.Door, uint16(firstPort+i)))
			}
		}
		caught, failed := c.conn.GetSetElements(c.caught)
		if err = errors.Join(err, failed); err != nil {
			return nil, err
		}
		for _, e := range caught {
			if i := int(binary.BigEndian.Uint16(e.Key)) - firstPort; 0 <= i && i < len(probes) {
				trials[probes[i].trial].Passed = true
			}
		}
		if !slices.ContainsFunc(trials, func(t Trial) bool { return !t.Passed }) {
			break
		}
	}
	return trials, nil
}

// probesOf chooses clients whose packets the host would accept, and that no rule would count against them.
func (h *Host) probesOf(r Reach, trial int) (all []trialProbe) {
	var unroutable Clients // the kernel drops a packet from an address of a cluster network that no service has
	for _, n := range h.networks {
		unroutable = unroutable.Union(clientsIn(n.Range))
	}
	for _, way := range h.ways(r.V6) {
		servers := way.global(r.V6)
		if len(servers) == 0 || way.hardware != unix.ARPHRD_ETHER || way.isInner {
			continue
		}
		at := r.Door
		at.Address, at.Forward = servers[0], nil
		j := h.judge(at, addresses{})
		clients := h.needed(r).Within(way.routed).Minus(j.closed).Minus(j.doubtful).Minus(j.counted).Minus(h.own()).Minus(unroutable)
		for _, p := range way.addresses {
			if p.Bits() < p.Addr().BitLen()-1 {
				clients = clients.Minus(clientsAt(p.Masked().Addr(), lastOf(p)))
			}
		}
		for ; len(clients) > 0 && len(all) < probesOfDoor; clients = clients.Minus(clientsAt(all[len(all)-1].client)) {
			all = append(all, trialProbe{trial, clients[len(all)%len(clients)].Last, at.Address, way.link})
		}
		if len(all) > 0 {
			break
		}
	}
	return all
}

// catcher sends the probes of one trial, and notes the source ports of those that pass.
type catcher struct {
	token  []byte
	conn   *nftables.Conn
	caught *nftables.Set
	taps   map[*link]*os.File
	remove func() error
}

func newCatcher(atInput nftables.ChainPriority) (*catcher, error) {
	c := &catcher{token: make([]byte, 4), taps: map[*link]*os.File{}}
	_, _ = rand.Read(c.token) // it never fails
	t := &nftables.Table{Family: nftables.TableFamilyINet, Name: "drover-trial-" + rand.Text()[:8]}
	conn, owner, err := nft.Own(t)
	if err != nil {
		return nil, err
	}
	c.conn, c.remove = conn, owner.Close
	c.caught = &nftables.Set{Table: t, Name: "caught", KeyType: nftables.TypeInetService, Dynamic: true}
	err = conn.AddSet(c.caught, nil)
	chain := func(name string, hook *nftables.ChainHook, priority nftables.ChainPriority, rules ...nft.Part) {
		added := conn.AddChain(&nftables.Chain{Table: t, Name: name, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: &priority})
		for _, rule := range rules {
			conn.AddRule(&nftables.Rule{Table: t, Chain: added, Exprs: slices.Concat(rule, nft.Drop)})
		}
	}
	isProbe := nft.TransportHeaderHas(tokenAt, c.token)
	note := slices.Concat(isProbe, nft.Part{
		nft.LoadPort(nft.Source, 1), &expr.Dynset{SrcRegKey: 1, SetName: c.caught.Name, SetID: c.caught.ID, Operation: unix.NFT_DYNSET_OP_ADD},
	})
	const icmpHeader, ipv4Header, ipv6Header = 8, 20, 40
	chain("input", nftables.ChainHookInput, atInput, note, isProbe)
	chain("forward", nftables.ChainHookForward, math.MinInt32+1, note, isProbe) // the port is published, and leads to the source
	chain("answers", nftables.ChainHookOutput, math.MinInt32+1,
		slices.Concat(nft.IsTCP, nft.TransportHeaderHas(8, rawnl.BE32(rawnl.Uint32BE(c.token)+1))), // it acknowledges a probe
		slices.Concat(nft.ProtocolIs(unix.IPPROTO_ICMP), nft.TransportHeaderHas(icmpHeader+ipv4Header+tokenAt, c.token)),
		slices.Concat(nft.ProtocolIs(unix.IPPROTO_ICMPV6), nft.TransportHeaderHas(icmpHeader+ipv6Header+tokenAt, c.token)))
	if err = errors.Join(err, conn.Flush()); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// close removes the taps first. That waits for the packets that are still on their way.
func (c *catcher) close() {
	for _, tap := range c.taps {
		tap.Close()
	}
	_ = c.remove() // it only closes a socket
}

func (c *catcher) send(p trialProbe, to Door, port uint16) error {
	if c.taps[p.by] == nil {
		tap, err := network.OpenTap("", int(p.by.index), p.by.mac)
		if err != nil {
			return err
		}
		c.taps[p.by] = tap
	}
	_, err := c.taps[p.by].Write(c.frame(p, to, port))
	return err
}

// frame returns a probe as an Ethernet frame.
func (c *catcher) frame(p trialProbe, to Door, port uint16) []byte {
	const hops, window = 64, 64240
	ports, protocol := slices.Concat(rawnl.BE16(port), rawnl.BE16(to.Port)), byte(unix.IPPROTO_TCP)
	segment := slices.Concat(ports, c.token, c.token, []byte{6 << 4, nft.SYN}, rawnl.BE16(window), make([]byte, 4), []byte{2, 4, 5, 180}) // MSS 1460
	checksumAt := 16
	if to.UDP {
		segment, protocol, checksumAt = slices.Concat(ports, rawnl.BE16(12), make([]byte, 2), c.token), unix.IPPROTO_UDP, 6
	}
	ends, size := slices.Concat(p.client.AsSlice(), p.server.AsSlice()), uint16(len(segment))
	binary.BigEndian.PutUint16(segment[checksumAt:], cmp.Or(network.Checksum(p.client, p.server, protocol, segment), 0xffff)) // zero would mean none
	etherType, header := uint16(unix.ETH_P_IPV6), slices.Concat([]byte{0x60, 0, 0, 0}, rawnl.BE16(size), []byte{protocol, hops}, ends)
	if !to.V6 {
		etherType, header = unix.ETH_P_IP, slices.Concat([]byte{0x45, 0}, rawnl.BE16(20+size), []byte{0, 0, 0x40, 0, hops, protocol, 0, 0}, ends)
		binary.BigEndian.PutUint16(header[10:], ^network.AddToChecksum(0, header))
	}
	sender := []byte{2, 0, 0, 0, 0, 1}
	return slices.Concat([]byte(p.by.mac), sender, rawnl.BE16(etherType), header, segment)
}
