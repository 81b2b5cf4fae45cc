package netstate

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
	"drover/worker/network"
)

// link is a network interface.
type link struct {
	Name  string `json:"name"`
	Index uint32 `json:"index"`
	// Kind is "" for a link that drover or a container's manager makes on every host.
	Kind   string `json:"kind,omitempty"`
	Flags  uint32 `json:"flags"`
	MTU    uint32 `json:"mtu"`
	Queue  uint32 `json:"queue,omitempty"`
	Alias  string `json:"alias,omitempty"`
	MAC    []byte `json:"mac,omitempty"`
	Peer   uint32 `json:"peer,omitempty"`   // the other end of a veth
	Bridge uint32 `json:"bridge,omitempty"` // that it is a port of
	Data   []byte `json:"data,omitempty"`   // the settings of its kind
	Port   []byte `json:"port,omitempty"`   // its settings as a port
}

const carriedFlags = unix.IFF_UP | unix.IFF_NOARP | unix.IFF_PROMISC | unix.IFF_ALLMULTI | unix.IFF_MULTICAST

// portSettings are those attributes of a bridge's port that can be set.
var portSettings = []uint16{
	unix.IFLA_BRPORT_PRIORITY, unix.IFLA_BRPORT_COST, unix.IFLA_BRPORT_MODE, unix.IFLA_BRPORT_GUARD, unix.IFLA_BRPORT_PROTECT,
	unix.IFLA_BRPORT_FAST_LEAVE, unix.IFLA_BRPORT_LEARNING, unix.IFLA_BRPORT_UNICAST_FLOOD, unix.IFLA_BRPORT_PROXYARP,
	unix.IFLA_BRPORT_PROXYARP_WIFI, unix.IFLA_BRPORT_MULTICAST_ROUTER, unix.IFLA_BRPORT_MCAST_FLOOD, unix.IFLA_BRPORT_MCAST_TO_UCAST,
	unix.IFLA_BRPORT_BCAST_FLOOD, unix.IFLA_BRPORT_GROUP_FWD_MASK, unix.IFLA_BRPORT_NEIGH_SUPPRESS, unix.IFLA_BRPORT_ISOLATED,
	unix.IFLA_BRPORT_LOCKED, unix.IFLA_BRPORT_MAB,
}

// bridgeSettings picks a bridge's settings. The kernel also lists counts, and features that it lacks, and refuses both.
func bridgeSettings(data []byte) rawnl.Attrs {
	return rawnl.Parse(data).UpTo(unix.IFLA_BR_MCAST_MLD_VERSION).Without(
		unix.IFLA_BR_VLAN_FILTERING, unix.IFLA_BR_VLAN_PROTOCOL, unix.IFLA_BR_VLAN_DEFAULT_PVID, unix.IFLA_BR_VLAN_STATS_ENABLED,
		unix.IFLA_BR_MCAST_HASH_ELASTICITY)
}

// ofHost reports whether the link is one that differs from host to host: the one to the host itself, or a drill's.
func (l link) ofHost() bool { return strings.HasPrefix(l.Name, "drover-") }

// fallbacks are the links that a tunnel's module puts into every namespace.
var fallbacks = []string{"tunl0", "sit0", "gre0", "gretap0", "erspan0", "ip_vti0", "ip6_vti0", "ip6tnl0", "ip6gre0"}

// listLinks lists the links, and describes those that cannot be carried.
func listLinks(c *rawnl.Conn) (links []link, stuck []string, err error) {
	const skipStatistics = 8 // RTEXT_FILTER_SKIP_STATS
	all, err := c.Dump(unix.RTM_GETLINK, rawnl.Attrs{rawnl.Bytes(unix.IFLA_EXT_MASK, rawnl.U32(skipStatistics))}.Encode(linkHeader(0, 0, 0)))
	for _, body := range all {
		header, a := rawnl.Split(body, unix.SizeofIfInfomsg)
		l := link{
			Name: a.Text(unix.IFLA_IFNAME), Index: rawnl.Uint32(header[4:]), Kind: a.Text(unix.IFLA_LINKINFO, unix.IFLA_INFO_KIND),
			Flags: rawnl.Uint32(header[8:]) & carriedFlags, MTU: rawnl.Uint32(a.Get(unix.IFLA_MTU)), Queue: rawnl.Uint32(a.Get(unix.IFLA_TXQLEN)),
			Alias: a.Text(unix.IFLA_IFALIAS), Bridge: rawnl.Uint32(a.Get(unix.IFLA_MASTER)),
		}
		if slices.Contains(fallbacks, l.Name) && l.Flags&unix.IFF_UP == 0 {
			continue
		}
		outside := a.Get(unix.IFLA_LINK_NETNSID) != nil
		if l.Name == "lo" || l.ofHost() || outside && strings.HasPrefix(l.Name, "eth") {
			l.Kind = ""
		} else {
			l.MAC, l.Peer = a.Get(unix.IFLA_ADDRESS), rawnl.Uint32(a.Get(unix.IFLA_LINK))
			l.Data, l.Port = a.Get(unix.IFLA_LINKINFO, unix.IFLA_INFO_DATA), a.Get(unix.IFLA_LINKINFO, unix.IFLA_INFO_SLAVE_DATA)
			l.Kind = cmp.Or(l.Kind, "device")
		}
		if why := l.whyStuck(a, outside); why != "" {
			stuck = append(stuck, fmt.Sprintf("link %s (%s)", l.Name, why))
		}
		links = append(links, l)
	}
	return links, stuck, err
}

func (l link) whyStuck(a rawnl.Attrs, outside bool) string {
	switch {
	case rawnl.IsSet(a.Get(unix.IFLA_XDP, unix.IFLA_XDP_ATTACHED)):
		return "it has an XDP program"
	case l.Kind == "" && l.Bridge != 0:
		return "as a port of a bridge it would send past the fence"
	case l.Kind == "":
		return ""
	case outside:
		return "it leads to another namespace"
	case l.Kind == "bridge" && rawnl.IsSet(rawnl.Parse(l.Data).Get(unix.IFLA_BR_VLAN_FILTERING)):
		return "it filters VLANs"
	case !slices.Contains([]string{"bridge", "dummy", "tun", "veth"}, l.Kind):
		return "of type " + l.Kind
	}
	return ""
}

func (s *State) readLinks(c *rawnl.Conn) (err error) {
	if s.Links, s.Stuck, err = listLinks(c); err != nil {
		return fmt.Errorf("list links: %w", err)
	}
	const sizeofTcmsg = 20
	all, err := c.Dump(unix.RTM_GETQDISC, make([]byte, sizeofTcmsg))
	if err != nil && !isUnsupported(err) {
		return fmt.Errorf("list queueing disciplines: %w", err)
	}
	for _, body := range all {
		header, a := rawnl.Split(body, sizeofTcmsg)
		index, kind := rawnl.Uint32(header[4:]), a.Text(unix.TCA_KIND)
		stuck := rawnl.Uint32(header[8:]) != 0 // the kernel's own have no handle
		if kind == "clsact" {                  // it may hold only the fence of a lease, which each host raises for itself
			if stuck, err = network.IsForeign(int(index)); err != nil {
				return err
			}
		}
		if stuck {
			s.stuck("queueing discipline %s of %s", kind, s.link(index).Name)
		}
	}
	return nil
}

// link returns the link with that index, or the zero link.
func (s *State) link(index uint32) link {
	if i := slices.IndexFunc(s.Links, func(l link) bool { return l.Index == index }); i >= 0 {
		return s.Links[i]
	}
	return link{}
}

func linkHeader(index, flags, change uint32) []byte {
	return slices.Concat(rawnl.U32(0), rawnl.U32(index), rawnl.U32(flags), rawnl.U32(change))
}

// indexes maps the source's indexes of links to the target's, where they differ.
type indexes map[uint32]uint32

// absent stands for a link that the target does not have.
const absent = math.MaxInt32

func (m indexes) of(index uint32) uint32 {
	if to, moved := m[index]; moved {
		return to
	}
	return index
}

func named(links []link, name string) (link, bool) {
	if i := slices.IndexFunc(links, func(l link) bool { return l.Name == name }); i >= 0 {
		return links[i], true
	}
	return link{}, false
}

// makeLinks creates the workload's own links, with their indexes if those are free, and sets all links as they were.
func makeLinks(c *rawnl.Conn, want []link) (moved indexes, changed bool, err error) {
	have, _, err := listLinks(c)
	if err != nil {
		return nil, false, fmt.Errorf("list links: %w", err)
	}
	for _, l := range want {
		if _, there := named(have, l.Name); there || l.Kind == "" {
			continue
		}
		if err := addLink(c, l, want); err != nil {
			return nil, false, fmt.Errorf("make %s %s: %w", l.Kind, l.Name, err)
		}
		if have, _, err = listLinks(c); err != nil {
			return nil, false, fmt.Errorf("list links: %w", err)
		}
		changed = true
	}
	moved = indexes{}
	for _, l := range want {
		switch here, there := named(have, l.Name); {
		case !there && !l.ofHost():
			return nil, false, fmt.Errorf("there is no link %s here", l.Name)
		case !there:
			moved[l.Index] = absent
		case here.Index != l.Index:
			moved[l.Index] = here.Index
		}
	}
	for _, l := range want {
		if here, _ := named(have, l.Name); !l.ofHost() {
			set, err := setLink(c, l, here, moved)
			if changed = changed || set; err != nil {
				return nil, false, fmt.Errorf("set link %s: %w", l.Name, err)
			}
		}
	}
	return moved, changed, nil
}

// addLink creates a link, down. all has the other end of a veth.
func addLink(c *rawnl.Conn, l link, all []link) error {
	add := func(index func(link) uint32) error {
		if l.Kind == "tun" {
			return addTun(l, index(l))
		}
		info := rawnl.Attrs{rawnl.Bytes(unix.IFLA_INFO_KIND, rawnl.CString(l.Kind))}
		if i := slices.IndexFunc(all, func(p link) bool { return p.Index == l.Peer }); l.Kind == "veth" && i >= 0 {
			const peerInfo = 1 // VETH_INFO_PEER
			peer := rawnl.Attrs{rawnl.Bytes(unix.IFLA_IFNAME, rawnl.CString(all[i].Name))}.Encode(linkHeader(index(all[i]), 0, 0))
			info = info.Nest(unix.IFLA_INFO_DATA, rawnl.Attrs{rawnl.Bytes(peerInfo, peer)})
		} else if l.Kind == "bridge" {
			info = info.Nest(unix.IFLA_INFO_DATA, bridgeSettings(l.Data))
		}
		a := rawnl.Attrs{rawnl.Bytes(unix.IFLA_IFNAME, rawnl.CString(l.Name))}.Nest(unix.IFLA_LINKINFO, info)
		return c.Do(unix.RTM_NEWLINK, unix.NLM_F_CREATE|unix.NLM_F_EXCL, a.Encode(linkHeader(index(l), 0, 0)))
	}
	if add(func(l link) uint32 { return l.Index }) == nil {
		return nil
	}
	return add(func(link) uint32 { return 0 })
}

// setLink changes the existing link here to match want, and reports whether anything differed.
func setLink(c *rawnl.Conn, want, here link, moved indexes) (bool, error) {
	var a rawnl.Attrs
	if want.MTU < here.MTU || want.MTU > here.MTU && (want.Kind != "" || want.Name == "lo") { // the host's link limits eth0
		a = a.With(unix.IFLA_MTU, rawnl.U32(want.MTU))
	}
	if want.Queue != here.Queue {
		a = a.With(unix.IFLA_TXQLEN, rawnl.U32(want.Queue))
	}
	if want.Alias != here.Alias {
		a = a.With(unix.IFLA_IFALIAS, []byte(want.Alias))
	}
	if want.MAC != nil && !bytes.Equal(want.MAC, here.MAC) || want.Kind == "bridge" { // else a bridge takes a port's
		a = a.With(unix.IFLA_ADDRESS, want.MAC)
	}
	if want.Bridge != 0 {
		a = a.With(unix.IFLA_MASTER, rawnl.U32(moved.of(want.Bridge)))
	}
	if len(a) == 0 && want.Flags == here.Flags {
		return false, nil
	}
	err := c.Do(unix.RTM_NEWLINK, 0, a.Encode(linkHeader(here.Index, want.Flags, carriedFlags)))
	if err == nil && want.Bridge != 0 {
		port := rawnl.Attrs{}.Nest(unix.IFLA_INFO_SLAVE_DATA, rawnl.Parse(want.Port).Only(portSettings...))
		err = c.Do(unix.RTM_NEWLINK, 0, rawnl.Attrs{}.Nest(unix.IFLA_LINKINFO, port).Encode(linkHeader(here.Index, 0, 0)))
	}
	return true, err
}
