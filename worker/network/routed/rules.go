package routed

import (
	"encoding/binary"
	"errors"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/nft"
	"drover/internal/linux/rawnl"
	"drover/internal/model/routes"
	"drover/worker/network"
)

// Priorities of the chains.
const (
	beforeFences = -310 // and so before the connection tracker
	afterFences  = -150
	afterDNAT    = -99 // other software's translations come first
	beforeSNAT   = 99
	last         = 300
)

// From include/uapi/linux/netfilter: NFT_DYNSET_OP_DELETE, the conntrack state "invalid", IPS_CONFIRMED and IPS_DST_NAT.
const deleteElement, invalid, confirmed, wasDNAT = 2, 1, 1 << 3, 1 << 5

// ruleset writes the chains of one family.
type ruleset struct {
	c     *nftables.Conn
	table *nftables.Table
	like  netip.Addr
	r     *Router
	// The ranges of the networks: all, the private and the announced ones.
	all, private, announced []netip.Prefix
}

// loaded describes the tables as they were written. Its fields are replaced, not changed.
type loaded struct {
	rules        map[netip.Addr]map[string]int // how many each chain has, by family
	outerBridges []string
}

// loadRulesLocked replaces the rules of each family in one transaction, and keeps the elements of the sets. It removes a
// table that is not needed.
func (r *Router) loadRulesLocked(h *netlink.Handle) error {
	links, err := h.LinkList()
	if err = errs.Except(err, netlink.ErrDumpInterrupted); err != nil { // repair finds a bridge that the list lacks
		return err
	}
	r.loaded = loaded{map[netip.Addr]map[string]int{}, outerBridges(links)}
	for _, like := range both {
		s := ruleset{table: tableFor(like, tableName), like: like, r: r}
		for _, n := range r.view.Networks {
			switch {
			case n.Range.Addr().Is4() != like.Is4():
				continue
			case n.Announce == routes.Private:
				s.private = append(s.private, n.Range)
			default:
				s.announced = append(s.announced, n.Range)
			}
			s.all = append(s.all, n.Range)
		}
		carries := len(r.view.Networks) > 0 && !r.tunnel.isEncrypted() && like.Is4() == r.end.at.Addr().Is4()
		if !carries && len(s.all) == 0 && hasTable(like) != nil {
			continue
		}
		if err = s.load(carries); err == nil && (carries || len(s.all) > 0) {
			r.loaded.rules[like], err = nft.Count(s.table)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// load writes the table. carries says that the packets of a plain tunnel are of this family.
func (s ruleset) load(carries bool) (err error) {
	if s.c, err = nftables.New(nftables.WithSockOptions(nft.LargeBuffers)); err != nil {
		return err
	}
	if s.c.AddTable(s.table); len(s.all) == 0 {
		if s.c.DelTable(s.table); !carries {
			return s.c.Flush()
		}
		s.c.AddTable(s.table)
	}
	for _, set := range []func(netip.Addr) *nftables.Set{members, published, publishedAway, translatedBy, relayed, undecided, entry, unsettled, entering, away, waiting} {
		err = errors.Join(err, s.c.AddSet(set(s.like), nil))
	}
	for _, m := range keyedMaps {
		if len(s.all) > 0 { // otherwise the table is new, and no rule asks
			err = errors.Join(err, copyKeys(s.c, m(s.like)))
		}
	}
	if len(s.all) > 0 && hasTable(s.like) != nil { // with the rules, which would masquerade these connections
		err = errors.Join(err, s.r.translated.restore(s.c, s.like))
	}
	s.guardPort(carries)
	if len(s.all) > 0 {
		s.closeRanges()
		s.steer()
		s.publish()
		s.publishHeld()
		s.relay()
		s.leave()
	}
	if err := errors.Join(err, s.c.Flush()); err != nil || !carries {
		return err
	}
	return s.r.admitLocked()
}

// admitLocked opens a plain tunnel's port to the members, and to nobody else.
func (r *Router) admitLocked() error {
	_, err := replace(members(r.end.at.Addr()), nil, r.admittedLocked())
	return err
}

// admittedLocked returns the elements of members.
func (r *Router) admittedLocked() map[string][]byte {
	allowed := map[string][]byte{}
	for _, m := range r.view.Members {
		if m.Tunnel.Addr().Is4() == r.end.at.Addr().Is4() {
			allowed[string(m.Tunnel.Addr().AsSlice())] = nil
		}
	}
	return allowed
}

func (s ruleset) filter(name string, hook *nftables.ChainHook, priority int) func(...nft.Part) {
	return addChain(s.c, s.table, name, nftables.ChainTypeFilter, hook, priority)
}

// guardPort lets only the cluster's hosts send to a plain tunnel's UDP port. It blocks workloads too, whose packets
// would be masqueraded with a host's address.
func (s ruleset) guardPort(carries bool) {
	input, forward := s.filter("input", nftables.ChainHookInput, 0), s.filter("forward", nftables.ChainHookForward, 0)
	if !carries { // the chains are empty now
		return
	}
	port := nft.PortIs(nft.Destination, uint16(s.r.cfg.Port))
	input(nft.IsUDP, port, nft.Not(nft.AddressIn(nft.Source, s.like, members(s.like))), nft.Drop)
	input(nft.IsUDP, port, fromOurs, nft.Drop)
	forward(fromOurs, nft.IsUDP, port, nft.AddressIn(nft.Destination, s.like, members(s.like)), nft.Drop)
}

// sendOn sends a packet to the gateway in the first register through a link, past the fences of the host.
func sendOn(index int) nft.Part { return slices.Concat(copyTo(index), nft.Drop) }

// copyTo is sendOn for a copy of the packet.
func copyTo(index int) nft.Part {
	return slices.Concat(mark(network.CRIUMark), nft.Load(second, rawnl.U32(uint32(index))), duplicate)
}

// steer adds the rules that run before the connection tracker and the fences: which packets are sent to another host,
// and which are not tracked.
func (s ruleset) steer() {
	like, own := s.like, s.r.tunnel.own(s.like)
	tunnelIndex, queueIndex := s.r.tunnel.index, s.r.tunnel.queue
	add := s.filter("prerouting", nftables.ChainHookPrerouting, beforeFences)
	add(nft.MarkIs(network.CRIUMark), nft.Accept)
	for _, p := range s.announced {
		outside := slices.Concat(nft.AddressWithin(nft.Destination, p), nft.Not(fromOurs), nft.Not(nft.FromLink("lo")))
		add(outside, note(nft.Destination, like, entering(like), unix.NFT_DYNSET_OP_UPDATE))
		add(outside, nft.AddressIn(nft.Destination, like, unsettled(like)), note(nft.Destination, like, unsettled(like), deleteElement))
	}

	toGateway := append(loadConnection(nft.Source, like), nft.MapLookup(translatedBy(like), first, 1))
	add(nft.FromLink("lo"), toGateway, sendOn(tunnelIndex)) // see relay

	// Addresses that the host holds. Their packets are sent on or queued, and their answers come through the tunnel.
	add(nft.FromLink(queueLink), mapped(nft.Destination, like, waiting(like), second), nft.Load(1, nextHop(like).AsSlice()), mark(network.CRIUMark), duplicate, nft.Drop)
	add(mapped(nft.Destination, like, away(like), 1), sendOn(queueIndex))
	fromAway := nft.AddressIn(nft.Source, like, keysOf(away(like)))
	answers := slices.Concat(nft.FromLink(TunnelLink), fromAway)
	add(answers, nft.Not(nft.AddressIsLocal(nft.Destination)), mark(network.CRIUMark))
	add(answers, nft.AddressIs(nft.Destination, own), mark(network.CRIUMark))
	// The host's own packets take the loopback to the rule above: TCP would hear of a drop on the way out, and count the
	// segment as unsent. They have CRIU's mark as far as the loopback, and a priority that tells them from CRIU's own.
	output := s.filter("output", nftables.ChainHookOutput, beforeFences)
	output(nft.Not(nft.MarkIs(network.CRIUMark)), nft.AddressIn(nft.Destination, like, keysOf(away(like))), nft.Not(fromAway),
		mark(network.CRIUMark), setMeta(expr.MetaKeyPRIORITY, s.r.cfg.Mark))
	if like.Is6() { // the answer to a relayed segment comes from the fenced address, until it is translated
		output(isTooBig, fromAway, mark(network.CRIUMark))
	}

	add(fromOurs, toGateway, nft.Load(second, rawnl.U32(uint32(tunnelIndex))), duplicate, nft.Drop)

	// Only what this host translates or receives is tracked. Of all else it may see one direction, or a packet twice.
	// The tracker would take two kinds of packet for a second connection with the ends of a relayed one, and change their
	// ports: those of a source that has resumed, and those that have waited for a workload that comes back.
	output(among(nft.Source, like, keysOf(undecided(like))), untracked)
	add(among(nft.Destination, like, relayed(like)), untracked, nft.Accept)
	add(among(nft.Source, like, relayed(like)), nft.Accept)
	// A packet that this host has translated for a published port comes back to it, if it has waited for the workload.
	add(fromOurs, nft.AddressIs(nft.Source, own), toPublishedPort(like), untracked)
	add(nft.AddressIsLocal(nft.Destination), nft.Accept)
	add(nft.AddressIs(nft.Source, probeAddress(like)), nft.Accept)
	for _, p := range append(slices.Clip(s.all), routes.HostRange(like)) {
		add(fromOurs, nft.AddressWithin(nft.Destination, p), untracked, nft.Accept)
	}
	for _, p := range s.announced {
		add(fromOurs, nft.AddressWithin(nft.Source, p), untracked, nft.Accept)
		if s.r.end.link != "" {
			add(nft.FromLink(s.r.end.link), nft.AddressWithin(nft.Destination, p), untracked, nft.Accept)
		}
	}
	add(fromBridge, nft.Accept) // the host translates what its containers send
	for _, p := range s.announced {
		add(nft.AddressWithin(nft.Destination, p), untracked)
	}
}

// publish adds the DNAT rules from published ports to their workloads. A program of the host that listens on such a
// port takes precedence.
func (s ruleset) publish() {
	translateBy := func(ports *nftables.Set) nft.Part {
		return slices.Concat(nft.AddressIsLocal(nft.Destination), loadPort, nft.Part{
			nft.MapLookup(ports, first, 1),
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(s.table.Family), RegAddrMin: 1, RegProtoMin: first + words(s.like), Specified: true},
		})
	}
	translate := translateBy(published(s.like))
	add := addChain(s.c, s.table, "publish", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, afterDNAT)
	add(nft.IsSYN, translateBy(publishedAway(s.like)))
	add(nft.Part{&expr.Socket{Key: expr.SocketKeyTransparent, Register: 1}, nft.Compare(expr.CmpOpLte, []byte{1})}, nft.Accept) // any socket
	add(translate)
	loopback := netip.MustParsePrefix("127.0.0.0/8")
	if s.like.Is6() {
		loopback = netip.MustParsePrefix("::1/128")
	}
	addChain(s.c, s.table, "publish-here", nftables.ChainTypeNAT, nftables.ChainHookOutput, afterDNAT)(nft.Not(nft.AddressWithin(nft.Destination, loopback)), translate)
}

// relay adds the rules for relayed connections (relay.go) that run after the connection tracker.
func (s ruleset) relay() {
	// On the workload's host, outgoing segments are routed over the loopback to the rule in steer that sends them to their
	// gateway. If a segment is too large for the tunnel, that host tells its own socket.
	addChain(s.c, s.table, "relay-out", nftables.ChainTypeRoute, nftables.ChainHookOutput, afterFences)(
		nft.Not(nft.MarkIs(network.CRIUMark)), nft.AddressIsLocal(nft.Source), among(nft.Source, s.like, keysOf(translatedBy(s.like))), mark(s.r.policy.loopMark()))

	// The peers have agreed on segments that do not fit the tunnel, and a firewall may drop the ICMP that tells them so.
	add := s.filter("relay-in", nftables.ChainHookPrerouting, afterDNAT+1)
	incoming := among(nft.Destination, s.like, relayed(s.like))
	if s.like.Is4() {
		add(incoming, nft.ClearDontFragment) // newer kernels skip this, and need allowFragments
	}
	add(incoming, mapped(nft.Destination, s.like, away(s.like), 1), sendOn(s.r.tunnel.queue)) // steer has seen the host's address
}

// fromThisHost translates a connection's source to the host's address in the tunnel.
func (s ruleset) fromThisHost() nft.Part {
	return append(nft.Load(1, s.r.tunnel.own(s.like).AsSlice()), &expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(s.table.Family), RegAddrMin: 1})
}

// leave adds the rules for outgoing packets: source NAT, the clearing of drover's marks, and last filters.
func (s ruleset) leave() {
	like := s.like
	add := addChain(s.c, s.table, "translate", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, beforeSNAT)
	add(nft.AddressIs(nft.Source, probeAddress(like)), masquerade)
	for _, p := range s.all {
		// A bridge of containers may overlap the range by mistake. A translated connection would outlast that, and could not move.
		add(nft.AddressWithin(nft.Destination, p), toBridge, nft.Accept)
		add(nft.AddressWithin(nft.Destination, p), nft.CtHas(expr.CtKeySTATUS, wasDNAT), s.fromThisHost()) // the answers must come back through this host
	}
	for _, p := range s.private {
		add(nft.AddressWithin(nft.Source, p), nft.Not(toOurs), nft.Not(nft.AddressIsLocal(nft.Source)), masquerade)
	}

	add = s.filter("postrouting", nftables.ChainHookPostrouting, last)
	for _, value := range []int{s.r.cfg.Mark, network.CRIUMark} { // the tunnel would route its own packet by the mark
		add(nft.MarkIs(value), toOurs, mark(0))
	}
	add(nft.MarkIs(network.CRIUMark), nft.MetaIs(expr.MetaKeyPRIORITY, rawnl.U32(uint32(s.r.cfg.Mark))), mark(0), setMeta(expr.MetaKeyPRIORITY, 0))
	// A diverted packet whose queue is gone must not be routed back to the move's source. A route cannot prevent that,
	// because the reverse path filter would use it too.
	s.filter("queued", nftables.ChainHookForward, 0)(nft.FromLink(queueLink), nft.ToLink(TunnelLink), nft.Drop)
	s.fitSegments(add)
	add(toOurs, isRedirect(like), nft.Drop) // forwarding into the tunnel again is no detour to correct
	add(toOurs, nft.Accept)
	for _, p := range s.private {
		add(nft.AddressWithin(nft.Source, p), nft.Not(nft.ToLink("lo")), nft.CtHas(expr.CtKeySTATE, invalid), nft.Drop) // it has not been translated
	}
	if len(s.announced) > 0 { // the network takes the address only from the host that it delivers to, whichever that is now
		add(nft.AddressIn(nft.Source, like, unsettled(like)), nft.Not(nft.ToLink("lo")), mapped(nft.Source, like, entry(like), 1),
			nft.Load(second, rawnl.U32(uint32(s.r.tunnel.index))), duplicate)
	}
}

// portsLocked returns the elements of published. A cordoned host takes new connections only for its own workloads, or
// those through it would never end. Of several workloads with the same port, the first by name has it on every host.
func (r *Router) portsLocked(like netip.Addr) map[string][]byte {
	want, taken := map[string][]byte{}, map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(r.view.Routes)) {
		route := r.view.Routes[name]
		if route.Address.Is4() != like.Is4() {
			continue
		}
		for _, p := range route.Publish {
			protocol := byte(unix.IPPROTO_TCP)
			if p.UDP {
				protocol = unix.IPPROTO_UDP
			}
			key := string(slices.Concat([]byte{protocol, 0, 0, 0}, portField(p.Host)))
			if !taken[key] && (!r.cordoned || route.Owner == r.cfg.Host) {
				want[key] = slices.Concat(route.Address.AsSlice(), portField(p.Inside))
			}
			taken[key] = true
		}
	}
	return want
}

// syncPortsLocked publishes the ports of the view.
func (r *Router) syncPortsLocked() error {
	for _, like := range familiesOf(r.view.Networks) {
		added, err := replace(published(like), nil, r.portsLocked(like))
		if err == nil {
			_, err = replace(publishedAway(like), nil, awayPorts(r.view, like))
		}
		if err != nil {
			return errs.New(errs.Failed, "publish ports: %w", err)
		}
		var udp []uint16
		for _, e := range added {
			if e.Key[0] == unix.IPPROTO_UDP {
				udp = append(udp, binary.BigEndian.Uint16(e.Key[4:]))
			}
		}
		forgetDatagramsTo(like, udp)
	}
	return nil
}
