package firewall

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"drover/internal/errs"
	"drover/worker/network/routed"
)

const (
	// maxPorts is how many ports of a service are compared.
	maxPorts = 512
	// maxRanges is how many ranges of addresses an Access can have. Beyond that, the hosts must have the same.
	maxRanges = 10_000
)

// Port is a port of TCP or UDP.
type Port struct {
	Number uint16 `json:"port"`
	UDP    bool   `json:"udp,omitempty"`
}

func (p Port) protocol() string {
	if p.UDP {
		return "udp"
	}
	return "tcp"
}

// String returns text like "53/udp".
func (p Port) String() string { return strconv.Itoa(int(p.Number)) + "/" + p.protocol() }

// Door is where clients of one IP version ask for a service.
type Door struct {
	Port uint16 `json:"port"`
	UDP  bool   `json:"udp,omitempty"`
	V6   bool   `json:"ipv6,omitempty"`
	// Address moves with the service or its set. If it is zero, the door is at all other addresses of the service's host.
	Address netip.Addr `json:"address,omitzero"`
	// Forward is set if the service is behind a link of its host.
	Forward *Forward `json:"forward,omitempty"`
}

// Forward says where a host sends a door's packets.
type Forward struct {
	To   netip.AddrPort `json:"to"`
	Link string         `json:"link"`
}

// Of returns the door's port.
func (d Door) Of() Port { return Port{d.Port, d.UDP} }

// Is reports whether two doors are at the same place.
func (d Door) Is(o Door) bool { return d.Of() == o.Of() && d.V6 == o.V6 && d.Address == o.Address }

// Listener is a socket of a service, or a port that its container publishes.
type Listener struct {
	At  netip.AddrPort
	UDP bool
	// MayBeClient says that it is a UDP socket at a port which the kernel may have chosen.
	MayBeClient bool
}

// Service is what decides where a service's doors are.
type Service struct {
	Listeners []Listener
	Address   netip.Addr   // its own, if it has one
	Others    []netip.Addr // of the host's other services
	Published []Port       // in a cluster network
	// IsContainer says that a manager may translate its ports. IsRouted says that it has a namespace in a cluster network.
	IsContainer, IsRouted bool
}

// Access says who can reach a service on one host.
type Access struct {
	Address netip.Addr `json:"address,omitzero"`
	Doors   []Reach    `json:"doors,omitempty"`
	// Truncated says that the service has more than maxPorts.
	Truncated bool `json:"truncated,omitempty"`
	HasRules  bool `json:"has_rules,omitempty"`
}

// Reach says who can reach one door: all but Closed and Doubtful.
type Reach struct {
	Door
	Closed   Clients `json:"closed,omitempty"`
	Doubtful Clients `json:"doubtful,omitempty"`
	// Inner are the host's own containers, which are not compared.
	Inner Clients `json:"inner,omitempty"`
	// IsUnused says that no client depends on the door, so a target may close it.
	IsUnused bool `json:"unused,omitempty"`
	// MayBeClient is the Listener's.
	MayBeClient bool `json:"may_be_client,omitempty"`
	// Outcomes identifies what becomes of Doubtful, and Doubts has the rules that make them so.
	Outcomes map[string]Clients `json:"outcomes,omitempty"`
	Doubts   []string           `json:"doubts,omitempty"`
	// Rewrites has the rules that lead other ports to the door, by their digests.
	Rewrites map[string]string `json:"rewrites,omitempty"`
	// Digest replaces the sets of clients if they are too large.
	Digest []byte `json:"digest,omitempty"`
}

// parseAccess reads what another host has sent or stored.
func parseAccess(text []byte) (a Access, err error) {
	err = json.Unmarshal(text, &a)
	for _, r := range a.Doors {
		isOfVersion := func(addr netip.Addr) bool { return addr.IsValid() && addr.Is6() == r.V6 }
		if r.Address.IsValid() && !isOfVersion(r.Address) || r.Forward != nil && !isOfVersion(r.Forward.To.Addr()) || r.Closed.Union(r.Doubtful).meets(everybody(!r.V6)) {
			err = fmt.Errorf("port %s has addresses of both IP versions", r.Of())
		}
	}
	return a, errs.WrapAs(errs.Invalid, err, "read who can reach the service")
}

// Restricts reports whether the host keeps anybody out, or may do so.
func (a Access) Restricts() bool {
	return slices.ContainsFunc(a.Doors, func(r Reach) bool { return r.Closed.Union(r.Doubtful).meets(possible) || r.Digest != nil })
}

// ChangedSince returns a port that other clients reach than before, or that is new and not open to all.
func (a Access) ChangedSince(before Access) (Port, bool) {
	for _, r := range a.Doors {
		var then Reach
		if i := slices.IndexFunc(before.Doors, func(o Reach) bool { return o.Is(r.Door) }); i >= 0 {
			then = before.Doors[i]
		} else if r.MayBeClient {
			continue
		}
		same := func(x, y Clients) bool {
			return slices.Equal(x.Minus(r.Inner).Minus(then.Inner), y.Minus(r.Inner).Minus(then.Inner))
		}
		if !same(r.Closed, then.Closed) || !same(r.Doubtful, then.Doubtful) || !slices.Equal(r.Digest, then.Digest) {
			return r.Of(), true
		}
	}
	return Port{}, false
}

// Survey finds out who can reach a service on this host. carried are the closures that it has brought along.
func (h *Host) Survey(ctx context.Context, s Service, carried []Closure) Access {
	a, at, texts := Access{Address: s.Address, HasRules: h.HasRules()}, addresses{own: s.Address}, texts{}
	a.Doors, a.Truncated = h.doorsOf(s)
	for _, c := range carried { // the program may open the port again
		if !c.MayBeClient && !slices.ContainsFunc(a.Doors, func(r Reach) bool { return r.Is(c.Door) }) {
			a.Doors = append(a.Doors, Reach{Door: c.Door, IsUnused: true})
		}
	}
	ranges := 0
	for i := range a.Doors {
		r := &a.Doors[i]
		if s.IsRouted {
			r.Forward = &Forward{To: netip.AddrPortFrom(r.Address, r.Port), Link: routed.LinkOf(r.Address)}
		} else if s.IsContainer {
			r.Forward = h.translation(r.Door, at)
		}
		j := h.judge(r.Door, at)
		r.Closed, r.Inner = j.closed, h.inner(r.V6)
		for _, c := range carried {
			if c.Is(r.Door) {
				r.Closed = r.Closed.Union(c.Clients)
			}
		}
		r.Doubtful = j.doubtful.Minus(r.Closed)
		r.Outcomes, r.Doubts = restricted(j.outcomes, r.Doubtful), texts.ofCauses(ctx, j.doubtsAbout(r.Doubtful))
		r.Rewrites = texts.byDigest(ctx, h.rewritesTo(r.Door))
		if size := len(r.Closed) + len(r.Doubtful)*(1+len(r.Outcomes)); ranges+size <= maxRanges {
			ranges += size
		} else {
			r.Digest, r.Doubts = digestOf(r.Closed, r.Doubtful, r.Outcomes), texts.ofCauses(ctx, j.causes)
			r.Closed, r.Doubtful, r.Outcomes = nil, everybody(r.V6), nil
		}
	}
	return a
}

func digestOf(closed, doubtful Clients, outcomes map[string]Clients) []byte {
	text, _ := json.Marshal([]any{closed, doubtful, outcomes}) // they always encode
	sum := sha256.Sum256(text)
	return sum[:]
}

// doorsOf returns the doors of a service's listeners, and whether it has too many.
func (h *Host) doorsOf(s Service) (all []Reach, isTruncated bool) {
	listeners, ports := slices.Clone(s.Listeners), map[Port]bool{}
	rank := map[bool]int{true: 1}
	slices.SortFunc(listeners, func(a, b Listener) int {
		return cmp.Or(rank[a.MayBeClient]-rank[b.MayBeClient], cmp.Compare(a.At.Port(), b.At.Port()), rank[a.UDP]-rank[b.UDP], a.At.Compare(b.At))
	})
	for _, l := range listeners {
		port := Port{l.At.Port(), l.UDP}
		for _, d := range s.doorsAt(l) {
			if !ports[port] && len(ports) == maxPorts {
				return all, !l.MayBeClient
			}
			ports[port] = true
			if !slices.ContainsFunc(all, func(r Reach) bool { return r.Is(d) }) {
				all = append(all, Reach{Door: d, MayBeClient: l.MayBeClient, IsUnused: h.isUnused(s, d) || l.MayBeClient && !h.singlesOut(d, s)})
			}
		}
	}
	return all, false
}

// doorsAt returns where other machines reach a listener. One at IPv6's wildcard is taken to serve IPv4 too.
func (s Service) doorsAt(l Listener) (all []Door) {
	addr := l.At.Addr().Unmap().WithZone("")
	add := func(v6 bool, at netip.Addr) {
		if !s.IsRouted || at.IsValid() {
			all = append(all, Door{Port: l.At.Port(), UDP: l.UDP, V6: v6, Address: at})
		}
	}
	switch {
	case addr.IsLoopback(), addr.IsMulticast():
	case addr == s.Address, slices.Contains(s.Others, addr):
		add(addr.Is6(), addr)
	case !addr.IsUnspecified():
		add(addr.Is6(), netip.Addr{})
	default:
		if s.Address.Is4() || s.Address.Is6() && addr.Is6() {
			add(s.Address.Is6(), s.Address)
		}
		add(false, netip.Addr{})
		if addr.Is6() {
			add(true, netip.Addr{})
		}
	}
	return all
}

// isUnused reports whether a door is at the host's addresses, and either the host has none or clients use the service's own.
func (h *Host) isUnused(s Service, d Door) bool {
	if d.Address.IsValid() {
		return false
	}
	isPublished := slices.Contains(s.Published, d.Of()) && s.Address.Is6() == d.V6
	return s.Address.IsValid() && !isPublished || len(h.mainLink(d.V6).global(d.V6)) == 0
}

// singlesOut reports whether the firewall lets more clients reach a door than the highest ports, which nothing serves.
func (h *Host) singlesOut(d Door, s Service) bool {
	other, at := d, addresses{own: s.Address}
	other.Port = 0xffff
	return len(h.judge(other, at).closed.Minus(h.judge(d, at).closed)) > 0
}

// restricted returns what becomes of some clients.
func restricted(outcomes map[string]Clients, to Clients) map[string]Clients {
	some := map[string]Clients{}
	for key, clients := range outcomes {
		if clients = clients.Within(to); len(clients) > 0 {
			some[key] = clients
		}
	}
	return some
}

// doubtsAbout returns the rules that are not understood, and that the packets of some clients meet.
func (j judgement) doubtsAbout(clients Clients) []cause {
	return slices.DeleteFunc(slices.Clone(j.causes), func(c cause) bool { return !c.isDoubt || !c.clients.meets(clients) })
}
