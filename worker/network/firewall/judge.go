package firewall

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/model/routes"
)

// Priorities at which the kernel tracks connections, and translates their destinations.
const trackingPriority, dnatPriority = -200, -100

// inetIngress is NF_INET_INGRESS.
const inetIngress = 5

func (c *chain) isIngress() bool {
	return c.family == unix.NFPROTO_NETDEV && c.hook == unix.NF_NETDEV_INGRESS || c.family == unix.NFPROTO_INET && c.hook == inetIngress
}

// judgement is what a firewall does with the clients of one door.
type judgement struct {
	closed, doubtful Clients
	// outcomes has who is dropped and who passes, after each assumption about the rules that are not understood.
	outcomes map[string]Clients
	causes   []cause
	counted  Clients
}

// addresses tells apart the addresses of a host, as far as they concern one service.
type addresses struct {
	own    netip.Addr   // the service's, if it has one
	coming []netip.Addr // those that its set brings to the host
}

// judge follows the packets of all clients to a door. At the host's addresses, a client gets in if it does at any on its link.
func (h *Host) judge(d Door, at addresses) judgement {
	j := judgement{outcomes: map[string]Clients{}}
	if !h.HasRules() {
		return j
	}
	for _, way := range h.ways(d.V6) {
		clients := way.clients.Within(h.clientsOf(d))
		var mayPass, passes Clients
		for _, server := range h.serversOf(d, way.link, at) {
			w, passed := h.follow(d, server, way.link, clients)
			through, dropped := j.note("passes", passed), j.note("is dropped", w.dropped)
			mayPass, passes = mayPass.Union(through), passes.Union(through.Minus(dropped))
			j.causes, j.counted = append(j.causes, w.causes...), j.counted.Union(w.counted)
		}
		j.closed, j.doubtful = j.closed.Union(clients.Minus(mayPass)), j.doubtful.Union(mayPass.Minus(passes))
	}
	return j
}

// note records an outcome of some flows, and returns their clients.
func (j *judgement) note(outcome string, all flows) (clients Clients) {
	for _, f := range all {
		key := f.doubt + " " + outcome
		j.outcomes[key], clients = j.outcomes[key].Union(f.clients), clients.Union(f.clients)
	}
	return clients
}

// clientsOf returns who could reach a door without any firewall. A network that is not announced has no clients outside.
func (h *Host) clientsOf(d Door) Clients {
	if n, ok := (routes.View{Networks: h.networks}).NetworkOf(d.Address); ok && n.Announce == routes.Private {
		return h.tunnelled().Within(everybody(d.V6))
	}
	return everybody(d.V6)
}

// serversOf returns the addresses at which the clients on a link ask for a door.
func (h *Host) serversOf(d Door, on *link, at addresses) []netip.Addr {
	if d.Address.IsValid() {
		return []netip.Addr{d.Address}
	}
	for _, l := range []*link{on, h.mainLink(d.V6)} {
		all := slices.DeleteFunc(append(l.global(d.V6), at.coming...), func(a netip.Addr) bool { return a == at.own || a.Is6() != d.V6 })
		if len(all) > 0 {
			return all
		}
	}
	if d.V6 {
		return []netip.Addr{netip.MustParseAddr("fe80::1")}
	}
	return []netip.Addr{netip.MustParseAddr("169.254.0.1")}
}

// follow returns the flows of some clients whose connections to a server pass.
func (h *Host) follow(d Door, server netip.Addr, by *link, clients Clients) (*walk, flows) {
	w := &walk{packet: packet{udp: d.UDP, asked: netip.AddrPortFrom(server, d.Port)}}
	isRouted := d.Forward != nil && d.Forward.To == w.asked // drover does not track these
	w.withManagers, w.admitsContainer = isRouted, d.Forward != nil && !isRouted
	passed := h.inward(w, firstPacket, d.Forward, by, flows{{state{isUntracked: isRouted}, clients}})
	answered := h.outward(w, d.Forward, by, asNextPacket(passed))
	if d.UDP { // a datagram has its effect without an answer
		return w, passed
	}
	return w, h.inward(w, laterPacket, d.Forward, by, asNextPacket(answered))
}

// asNextPacket returns flows with what lasts of their states from one packet of a connection to the next.
func asNextPacket(all flows) (next flows) {
	for _, f := range all {
		f.mark = mark{}
		next = next.with(f)
	}
	return next
}

// inward returns the flows whose packets get from a link to the service.
func (h *Host) inward(w *walk, s stage, forward *Forward, by *link, in flows) flows {
	w.stage, w.server, w.in, w.out = s, w.asked, by, nil
	w.isTracked, w.isForwarded = false, forward != nil && forward.To == w.asked
	for _, c := range h.chains {
		if device := by.among(c.devices); c.isIngress() && device != "" {
			w.in = h.linkNamed(device) // it may be below the link
			in = w.through(c, in)
		}
	}
	for _, c := range h.chains {
		if by.isBridge && c.family == unix.NFPROTO_BRIDGE && c.hook <= unix.NF_INET_LOCAL_IN { // bridges number their hooks alike
			w.in, w.isTracked = anyPort, true
			in = w.through(c, in)
		}
	}
	w.in = by
	translate := func() {
		if forward != nil {
			w.server, w.isForwarded = forward.To, true
		}
	}
	for _, c := range h.chainsAt(unix.NF_INET_PRE_ROUTING, w) {
		w.isTracked = c.priority > trackingPriority
		if c.priority > dnatPriority && !c.isNAT {
			translate()
		}
		in = w.through(c, in)
	}
	translate()
	if forward == nil {
		return h.pass(unix.NF_INET_LOCAL_IN, w, in)
	}
	w.out = h.linkNamed(forward.Link)
	return h.pass(unix.NF_INET_FORWARD, w, in)
}

// outward returns the flows whose answers get from the service to a link.
func (h *Host) outward(w *walk, forward *Forward, by *link, in flows) flows {
	w.stage, w.in, w.out = answer, nil, by
	if forward != nil {
		w.in = h.linkNamed(forward.Link)
		return h.pass(unix.NF_INET_FORWARD, w, in)
	}
	return h.pass(unix.NF_INET_POST_ROUTING, w, h.pass(unix.NF_INET_LOCAL_OUT, w, in))
}

func (h *Host) pass(hook int, w *walk, in flows) flows {
	for _, c := range h.chainsAt(hook, w) {
		w.isTracked = hook != unix.NF_INET_LOCAL_OUT || c.priority > trackingPriority
		in = w.through(c, in)
	}
	return in
}

// chainsAt returns the base chains that a packet passes at a hook of IP. Of those for NAT, only the destination's matter.
func (h *Host) chainsAt(hook int, w *walk) []*chain {
	return slices.DeleteFunc(slices.Clone(h.chains), func(c *chain) bool {
		return c.hook != hook || c.family != unix.NFPROTO_INET && c.family != w.family() ||
			c.isNAT && (w.stage != firstPacket || hook != unix.NF_INET_PRE_ROUTING)
	})
}

// translation returns where a container's manager forwards a door to, or nil if a program of the host takes its clients.
func (h *Host) translation(d Door, at addresses) *Forward {
	if !h.HasRules() {
		return nil
	}
	main := h.ways(d.V6)[0]
	asked := netip.AddrPortFrom(h.serversOf(d, main.link, at)[0], d.Port)
	w := &walk{packet: packet{udp: d.UDP, asked: asked, server: asked, in: main.link, isTracked: true}, withManagers: true}
	for _, c := range h.chainsAt(unix.NF_INET_PRE_ROUTING, w) {
		if c.isNAT {
			w.through(c, flows{{clients: main.clients}})
		}
	}
	to := w.translatedTo
	by := h.linkTo(to.Addr())
	if by == nil {
		return nil
	}
	if to.Port() == 0 {
		to = netip.AddrPortFrom(to.Addr(), d.Port)
	}
	return &Forward{To: to, Link: by.name}
}

// rewritesTo returns the rules that lead other ports to a door.
func (h *Host) rewritesTo(d Door) []*rule {
	own := h.own()
	return slices.DeleteFunc(slices.Clone(h.rewrites), func(r *rule) bool {
		to := r.translates.Addr()
		isOtherVersion := r.chain.family != unix.NFPROTO_INET && (r.chain.family == unix.NFPROTO_IPV6) != d.V6
		return r.translates.Port() != d.Port || d.Forward != nil || isOtherVersion || to.IsValid() && to != d.Address && !own.Has(to) ||
			h.stepsIn(r, d, d.UDP) < h.stepsIn(r, d, !d.UDP) // the rule asks for the other protocol
	})
}

// stepsIn returns how many of a rule's operations a packet for a door gets past, if it is of UDP or else of TCP.
func (h *Host) stepsIn(of *rule, d Door, udp bool) int {
	by := h.mainLink(d.V6)
	asked := netip.AddrPortFrom(h.serversOf(d, by, addresses{})[0], d.Port)
	w := &walk{packet: packet{udp: udp, asked: asked, server: asked, in: by, isTracked: true}, base: of.chain}
	r := run{walk: w, flow: flow{clients: everybody(d.V6)}, rule: of}
	for i, operate := range of.operations {
		if operate(&r); len(r.clients) == 0 {
			return i
		}
	}
	return len(of.operations)
}
