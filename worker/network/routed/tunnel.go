package routed

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/routes"
)

// The names of all links of the networks begin with linkPrefix.
const (
	linkPrefix = "drover-"
	// TunnelLink carries packets between hosts, and queueLink those for the queue of a move's target.
	TunnelLink = linkPrefix + "vx"
	queueLink  = linkPrefix + "in"

	tunnelVNI, queueVNI = 7203, 7204
)

// tunnel identifies this host's two VXLAN links, and its number in the cluster.
type tunnel struct {
	index, queue int // of the two links
	number       int // the host's
	encryption   routes.Encryption
}

// own returns the host's address in the family of like.
func (t tunnel) own(like netip.Addr) netip.Addr { return routes.HostAddress(t.number, like) }

// macOf returns the MAC address of both tunnel links of a host.
func macOf(number int) net.HardwareAddr {
	return net.HardwareAddr{0x02, 'd', 'r', 'v', byte(number >> 8), byte(number)}
}

// both has an address of each family, for functions that take one to name a family.
var both = []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()}

// familiesOf returns one address for each address family that the networks use.
func familiesOf(networks []routes.Network) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(both), func(like netip.Addr) bool {
		return !slices.ContainsFunc(networks, func(n routes.Network) bool { return n.Range.Addr().Is4() == like.Is4() })
	})
}

// mtuOf returns the largest MTU of some networks.
func mtuOf(networks []routes.Network) (mtu int) {
	for _, n := range networks {
		mtu = max(mtu, n.MTU)
	}
	return mtu
}

// makeTunnelLocked makes the two links, and what carries them, unless they are as they should be. A new one is down.
func (r *Router) makeTunnelLocked(h *netlink.Handle, number int) (tunnel, error) {
	t := tunnel{number: number, encryption: r.view.Tunnel.Encryption}
	if err := r.syncCarrierLocked(h); err != nil {
		return t, err
	}
	for i, index := range []*int{&t.index, &t.queue} {
		want := &netlink.Vxlan{LinkAttrs: netlink.NewLinkAttrs(), VxlanId: []int{tunnelVNI, queueVNI}[i], Port: r.cfg.Port, UDPCSum: true}
		want.Name, want.HardwareAddr = []string{TunnelLink, queueLink}[i], macOf(number)
		want.MTU = mtuOf(r.view.Networks)
		if t.isEncrypted() {
			want.Port = carriedPort
		} else if r.end.link != "" || r.end.at.Addr().Is6() {
			want.SrcAddr = r.end.at.Addr().AsSlice()
		}
		var err error
		if *index, err = r.makeVxlan(h, want, t.isEncrypted()); err != nil {
			return t, errs.New(errs.Failed, "make link %s: %w", want.Name, err).WithNext("the kernel needs CONFIG_VXLAN")
		}
	}
	return t, nil
}

// startTunnelLocked opens the tunnel's port, gives the host its addresses and lets it forward.
func (r *Router) startTunnelLocked(h *netlink.Handle) error {
	for i, index := range []int{r.tunnel.index, r.tunnel.queue} {
		if err := h.LinkSetUp(linkAt(index)); err != nil {
			return errs.New(errs.Refused, "open UDP port %d: %w", r.cfg.Port, err).WithNext("set another tunnel_port in the worker's configuration")
		}
		for _, like := range familiesOf(r.view.Networks) {
			hosts := &netlink.Route{LinkIndex: index, Dst: ipNet(routes.HostRange(like)), Scope: netlink.SCOPE_LINK, Priority: 1 + i, Protocol: ours}
			if err := cmp.Or(forward(like), giveAddress(h, index, r.tunnel.own(like)), h.RouteReplace(hosts)); err != nil {
				return errs.New(errs.Failed, "give the tunnel the address %s: %w", r.tunnel.own(like), err)
			}
		}
	}
	return nil
}

func (r *Router) makeVxlan(h *netlink.Handle, want *netlink.Vxlan, encrypted bool) (index int, err error) {
	l, err := h.LinkByName(want.Name)
	is, isVxlan := l.(*netlink.Vxlan)
	same := isVxlan && is.Port == want.Port && addrOf(is.SrcAddr) == addrOf(want.SrcAddr) && slices.Equal(is.HardwareAddr, want.HardwareAddr)
	if err != nil || !same || r.carrier.Carries(l) != encrypted {
		add := h.LinkAdd
		if encrypted {
			add = r.carrier.AddOver
		}
		if err := removeLink(h, want.Name); err != nil {
			return 0, err
		}
		if err := add(want); err != nil {
			return 0, err
		}
		if l, err = h.LinkByName(want.Name); err != nil {
			return 0, err
		}
	}
	return l.Attrs().Index, cmp.Or(tune(want.Name), h.LinkSetMTU(l, want.MTU))
}

// tune sets a link's sysctls so that it accepts packets on asymmetric routes, and those with a local source address:
// the host's own packets come back when a move's source diverts them.
func tune(link string) error {
	for key, value := range map[string]string{"rp_filter": "2", "accept_local": "1", "accept_redirects": "0", "send_redirects": "0"} {
		if err := sysctl("ipv4/conf/"+link+"/"+key, value); err != nil {
			return err
		}
	}
	for key, value := range map[string]string{"addr_gen_mode": "1", "accept_ra": "0", "accept_dad": "0"} {
		_ = sysctl("ipv6/conf/"+link+"/"+key, value) // the kernel may have no IPv6
	}
	return nil
}

// forward lets the host forward a family. That makes Linux ignore router advertisements, so links that have taken them
// are told to go on.
func forward(like netip.Addr) error {
	if forwards(like) {
		return nil
	}
	if like.Is6() {
		files, _ := filepath.Glob(sysctls + "/ipv6/conf/*/accept_ra") // the pattern is valid
		for _, file := range files {
			if sysctlIs(file, "1") {
				_ = os.WriteFile(file, []byte("2"), 0) // the link may have gone
			}
		}
	}
	return sysctl(forwardingKey(like), "1")
}

func forwards(like netip.Addr) bool {
	return sysctlIs(filepath.Join(sysctls, forwardingKey(like)), "1")
}

func forwardingKey(like netip.Addr) string {
	if like.Is6() {
		return "ipv6/conf/all/forwarding"
	}
	return "ipv4/ip_forward"
}

const sysctls = "/proc/sys/net"

func sysctl(key, value string) error {
	return os.WriteFile(filepath.Join(sysctls, key), []byte(value), 0)
}

func sysctlIs(file, value string) bool {
	b, _ := os.ReadFile(file)
	return strings.TrimSpace(string(b)) == value
}

func giveAddress(h *netlink.Handle, index int, addr netip.Addr) error {
	return h.AddrReplace(linkAt(index), &netlink.Addr{IPNet: only(addr), Flags: unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE})
}

// addPeer tells a tunnel link where a member is.
func (t tunnel) addPeer(h *netlink.Handle, index int, m routes.Member, families []netip.Addr) error {
	for _, like := range families {
		n := &netlink.Neigh{LinkIndex: index, IP: routes.HostAddress(m.Number, like).AsSlice(), HardwareAddr: macOf(m.Number), State: netlink.NUD_PERMANENT}
		if err := h.NeighSet(n); err != nil {
			return err
		}
	}
	return setDestination(index, macOf(m.Number), t.destinationOf(m))
}

// peersLocked returns the other members, by name. One whose address is of another family cannot be reached.
func (r *Router) peersLocked() map[string]routes.Member {
	peers := map[string]routes.Member{}
	for name, m := range r.view.Members {
		if name != r.cfg.Host && m.Tunnel.Addr().Is4() == r.end.at.Addr().Is4() {
			peers[name] = m
		}
	}
	return peers
}

// syncPeersLocked makes the two links know the other members, and no more.
func (r *Router) syncPeersLocked(h *netlink.Handle) error {
	macs := map[string]bool{}
	for name, m := range r.peersLocked() {
		macs[macOf(m.Number).String()] = true
		if err := r.tunnel.addPeer(h, r.tunnel.index, m, familiesOf(r.view.Networks)); err != nil {
			return fmt.Errorf("add host %s to the tunnel: %w", name, err)
		}
	}
	for _, index := range []int{r.tunnel.index, r.tunnel.queue} {
		known, _ := h.NeighList(index, unix.AF_BRIDGE) // what an interrupted list lacks goes next time
		for _, n := range known {
			if !macs[n.HardwareAddr.String()] {
				n.IP = make(net.IP, len(r.tunnel.destinationOf(routes.Member{Tunnel: r.end.at}).Addr().AsSlice())) // any destination
				_ = h.NeighDel(&n)
			}
		}
	}
	return nil
}

func exists(link string) bool {
	_, err := netlink.LinkByName(link)
	return err == nil
}

func removeLink(h *netlink.Handle, name string) error {
	l, err := h.LinkByName(name)
	if err != nil {
		return nil //nolint:nilerr // it is gone
	}
	return errs.WrapAs(errs.Failed, errs.Except(h.LinkDel(l), unix.ENODEV), "remove link %s", name)
}

// via returns a route to an address through a gateway on a link.
func (t tunnel) via(addr, gateway netip.Addr, index, table, metric int) *netlink.Route {
	route := &netlink.Route{
		Dst: only(addr), Gw: gateway.AsSlice(), Src: t.own(addr).AsSlice(), LinkIndex: index, Table: table, Priority: metric, Protocol: ours,
	}
	if addr.Is4() {
		route.Flags = int(netlink.FLAG_ONLINK)
	}
	return route
}
