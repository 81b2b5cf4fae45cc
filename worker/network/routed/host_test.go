package routed

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/nft"
	"drover/internal/model/reason"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	"drover/worker/host"
	"drover/worker/network"
	"drover/worker/network/wireguard"
)

// TestMain runs the tests as a host of their own, in new namespaces.
func TestMain(m *testing.M) {
	const inside = "ROUTED_TEST_INSIDE"
	if len(os.Args) > 2 && os.Args[2] == wireguard.Command {
		os.Exit(wireguard.Main(os.Args[3:]))
	}
	if os.Getenv(inside) != "" {
		if err := unix.Mount("tmpfs", "/run", "tmpfs", 0, ""); err != nil { // for the tunnel's socket
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(m.Run())
	}
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), inside+"=1"), os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNET | unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL}
	if err := cmd.Run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

var (
	inner = routes.Network{Name: "inner", Range: netip.MustParsePrefix("172.16.128.0/20"), MTU: 1450}
	six   = routes.Network{Name: "six", Range: netip.MustParsePrefix("fd00:88::/64"), MTU: 1450}
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func named(name string) netlink.Link {
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: name}}
}

// addLink gives the host a link with some addresses, until the test ends.
func addLink(t testing.TB, l netlink.Link, addresses ...string) {
	t.Helper()
	must(t, errors.Join(netlink.LinkAdd(l), netlink.LinkSetUp(l)))
	t.Cleanup(func() { netlink.LinkDel(l) })
	giveAll(t, l.Attrs().Name, addresses)
}

func giveAll(t testing.TB, link string, addresses []string) {
	t.Helper()
	for _, a := range addresses {
		must(t, netlink.AddrAdd(named(link), &netlink.Addr{IPNet: ipNet(netip.MustParsePrefix(a)), Flags: unix.IFA_F_NODAD}))
	}
}

func veth(name string) netlink.Link {
	return &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: name, TxQLen: -1}, PeerName: name + "-far"}
}

// newRouter returns the router of host "here" at 10.0.0.1, in a cluster with the hosts "two" and "three".
func newRouter(t testing.TB, all map[string]routes.Route) *Router {
	t.Helper()
	must(t, netlink.LinkSetUp(named("lo")))
	addLink(t, veth("up"), "10.0.0.1/24")
	log := slog.New(slog.DiscardHandler)
	r := Open(t.Context(), Config{
		Settings: Settings{Address: "10.0.0.1"}, Host: "here", StateDir: t.TempDir(), RunDir: t.TempDir(), Log: log, Drift: &host.DriftBoard{Log: log},
		NetNS: func(name string) string { return filepath.Join(t.TempDir(), name) },
	})
	members := map[string]routes.Member{}
	for i, name := range []string{"here", "two", "three"} {
		members[name] = routes.Member{Number: i + 1, Tunnel: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), DefaultPort)}
	}
	r.Take(&routes.Update{View: routes.View{Version: routes.Version{Line: 1, Count: 1}, Networks: []routes.Network{inner, six}, Members: members, Routes: all}}, false)
	t.Cleanup(func() { r.Take(&routes.Update{View: routes.View{Version: routes.Version{Line: 2}}}, false) })
	if missing, err := r.missing(); missing != "" || err != nil || r.report.Load().Problem != "" {
		t.Fatalf("a new router lacks %q: %v, %s", missing, err, r.report.Load().Problem)
	}
	return r
}

func (r *Router) change(some map[string]routes.Route) {
	since := r.view.Version
	r.Take(&routes.Update{Since: since, View: routes.View{Version: routes.Version{Line: 1, Count: since.Count + 1}, Networks: r.view.Networks, Routes: some}}, false)
}

// hostOf returns the number of the host to which an address is routed, or 0.
func hostOf(addr netip.Addr) int {
	if found, _ := netlink.RouteGet(addr.AsSlice()); len(found) > 0 && found[0].Gw != nil {
		return routes.NumberOf(addrOf(found[0].Gw))
	}
	return 0
}

func TestARouteStaysWhileAnyWorkloadHasItsAddress(t *testing.T) {
	at := netip.MustParseAddr("172.16.128.1")
	a, b := routes.Route{Address: at, Owner: "two"}, routes.Route{Address: at, Owner: "three"}
	r := newRouter(t, map[string]routes.Route{"a": a, "b": b})
	for i, step := range []struct {
		change map[string]routes.Route
		want   int
	}{
		{nil, 2}, {map[string]routes.Route{"b": b}, 2}, {map[string]routes.Route{"b": {}}, 2}, {map[string]routes.Route{"b": b}, 2},
		{map[string]routes.Route{"a": {}}, 3}, {map[string]routes.Route{"a": a, "b": {}}, 2}, {map[string]routes.Route{"a": {}}, 0},
	} {
		if r.change(step.change); hostOf(at) != step.want {
			t.Errorf("after step %d, the address is routed to host %d and not to %d", i, hostOf(at), step.want)
		}
	}
}

func TestAConnectionKeepsItsGatewayAfterAFlushOnItsWorkloadsHost(t *testing.T) {
	c := routes.Connection{Local: netip.MustParseAddrPort("172.16.128.1:40000"), Peer: netip.MustParseAddrPort("192.0.2.9:5432")}
	at := c.Local.Addr()
	r := newRouter(t, map[string]routes.Route{"a": {Address: at, Owner: "here"}})
	must(t, r.Arrive(at, Gateways{Host: 2}, []routes.Connection{c}))
	firewall := &nftables.Conn{}
	firewall.FlushRuleset()
	must(t, firewall.Flush())
	r.repair(t.Context(), true)
	if got, err := r.GatewaysOf(at, true); err != nil || len(got.Tails) != 1 || got.Tails[0] != (TranslatedConn{c, 2}) {
		t.Errorf("its gateways are %+v: %v", got, err)
	}
	if keys := contentOf(keysOf(translatedBy(at))); len(keys) != 1 {
		t.Errorf("the set of keys has %d elements", len(keys))
	}
}

func TestAHostAsksANewRecordForTheNumberThatItHad(t *testing.T) {
	for what, view := range map[string]routes.View{
		"has no network": {},
		"has a network":  {Version: routes.Version{Line: 7, Count: 1}, Networks: []routes.Network{inner}},
	} {
		t.Run("the record "+what, func(t *testing.T) {
			r := newRouter(t, nil)
			r.Take(&routes.Update{View: view}, false)
			r.repair(t.Context(), true)
			if report, version := r.Report(); report.Number != 1 || report.Problem != "" || version != view.Version {
				t.Errorf("at version %v it reports %+v", version, report)
			}
		})
	}
}

func TestTheFirstNameHasAPortThatSeveralPublishAndTheOthersHostSaysSo(t *testing.T) {
	all := map[string]routes.Route{}
	for i := range 20 {
		all[fmt.Sprint("w", 10+i)] = routes.Route{Address: netip.AddrFrom4([4]byte{172, 16, 128, byte(1 + i)}), Owner: "two", Publish: []workload.Port{{Host: 80, Inside: 8080}}}
	}
	last := all["w29"]
	last.Owner = "here"
	all["w29"] = last
	r := newRouter(t, all)
	for _, to := range contentOf(published(last.Address)) {
		if endOf(to).Addr() != all["w10"].Address {
			t.Errorf("the port leads to %s", endOf(to))
		}
	}
	if said := r.cfg.Drift.All(); len(said) != 1 || !strings.HasSuffix(said[0].Command, "drover update w29 --unpublish 80") {
		t.Errorf("its problems: %+v", said)
	}
}

func TestWhatAHostUsesConflictsWithARange(t *testing.T) {
	r := newRouter(t, nil)
	addLink(t, veth("box"), "10.88.0.1/16", "fd01::1/64")
	for _, to := range []string{"0.0.0.0/0", "10.64.0.0/10", "10.99.5.0/24"} {
		must(t, netlink.RouteAdd(&netlink.Route{Dst: ipNet(netip.MustParsePrefix(to)), Gw: net.ParseIP("10.0.0.9")}))
	}
	for _, c := range []struct {
		addresses string
		announce  routes.Announce
		says      string
	}{
		{"10.88.0.0/16", routes.Private, "10.88.0.1/16 on link box"},
		{"10.88.7.0/24", routes.Private, "10.88.0.1/16 on link box"},
		{"10.80.0.0/12", routes.Hook, "10.88.0.1/16 on link box"},
		{"fd01::/48", routes.Private, "fd01::1/64 on link box"},
		{"10.99.0.0/16", routes.Private, "the route to 10.99.5.0/24"},
		{"10.99.0.0/16", routes.Table, ""},
		{"10.88.7.0/24", routes.Hook, ""},
		{"10.100.0.0/16", routes.Private, ""},
		{"172.16.129.0/24", routes.Private, ""}, // the record knows the other networks
	} {
		err := r.CheckRange(routes.Network{Range: netip.MustParsePrefix(c.addresses), Announce: c.announce})
		if (err == nil) != (c.says == "") || err != nil && (errs.KindOf(err) != errs.Conflict || !strings.Contains(err.Error(), c.says)) {
			t.Errorf("%s, announced by %q: %v", c.addresses, c.announce, err)
		}
	}
}

func TestALaterOverlapIsAProblemWhileItLasts(t *testing.T) {
	r := newRouter(t, nil)
	addLink(t, veth("box"), "172.16.130.1/24")
	r.repair(t.Context(), true)
	if said := r.cfg.Drift.All(); len(said) != 1 || said[0].Code != reason.NetworkOverlaps {
		t.Errorf("with the link: %+v", said)
	}
	must(t, netlink.LinkDel(named("box")))
	if r.repair(t.Context(), true); len(r.cfg.Drift.All()) > 0 {
		t.Errorf("without it: %+v", r.cfg.Drift.All())
	}
}

// neighbourAt returns the namespace of a machine with an address, whose gateway is the host.
func neighbourAt(t *testing.T, link, address, gateway string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "ns")
	must(t, errors.Join(netlink.LinkSetUp(named(link)), sysctl("ipv4/conf/"+link+"/arp_ignore", "8"), // it stands for the switch
		network.Create(t.Context(), path, network.Config{Address: netip.MustParsePrefix(address), Gateway: netip.MustParseAddr(gateway), Link: link})))
	t.Cleanup(func() { must(t, network.Delete(context.Background(), path)) })
	return path
}

func TestAContainerInAnOverlappingRangeSeesItsClients(t *testing.T) {
	r := newRouter(t, nil)
	bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br", TxQLen: -1}}
	addLink(t, bridge, "172.16.130.1/24")
	addLink(t, veth("box"))
	must(t, netlink.LinkSetMaster(named("box"), bridge))
	addLink(t, veth("lan"), "192.168.9.1/24")
	container, client := neighbourAt(t, "box-far", "172.16.130.2/24", "172.16.130.1"), neighbourAt(t, "lan-far", "192.168.9.2/24", "192.168.9.1")
	r.repair(t.Context(), true)

	manager := &nftables.Conn{} // publishes the container's port
	table := manager.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: "manager"})
	addChain(manager, table, "publish", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, afterDNAT-1)(nft.IsTCP, nft.PortIs(nft.Destination, 7000),
		nft.Load(1, []byte{172, 16, 130, 2}), nft.Part{&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1}})
	must(t, manager.Flush())
	defer func() { manager.DelTable(table); must(t, manager.Flush()) }()

	var listener net.Listener
	must(t, network.Within(container, func() (err error) { listener, err = net.Listen("tcp4", ":7000"); return err }))
	defer listener.Close()
	must(t, network.Within(client, func() error {
		c, err := net.DialTimeout("tcp", "192.168.9.1:7000", time.Minute)
		if err != nil {
			return err
		}
		return c.Close()
	}))
	c, err := listener.Accept()
	must(t, err)
	defer c.Close()
	if peer := c.RemoteAddr().String(); !strings.HasPrefix(peer, "192.168.9.2:") {
		t.Errorf("it sees its client as %s", peer)
	}
}

func TestOnlyTheHostsContainersReachAPrivateRangeByAnotherLink(t *testing.T) {
	for _, c := range []struct{ own, neighbour, workload, overlapping string }{
		{"192.168.9.1", "192.168.9.2/24", "172.16.128.1", "172.16.130.1/32"}, {"fd09::1", "fd09::2/64", "fd00:88::1", "fd00:88::9/128"},
	} {
		for _, link := range []string{"plain", "bridge of containers", "bridge with a machine"} {
			t.Run(c.workload+" by a "+link, func(t *testing.T) {
				r, addr, on := newRouter(t, nil), netip.MustParseAddr(c.workload), "lan"
				addLink(t, veth("lan"))
				if link != "plain" {
					on = "br"
					bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: on, TxQLen: -1}}
					addLink(t, bridge)
					must(t, netlink.LinkSetMaster(named("lan"), bridge))
					if link == "bridge with a machine" {
						addLink(t, &netlink.Vxlan{LinkAttrs: netlink.LinkAttrs{Name: "port", MasterIndex: bridge.Index, TxQLen: -1}, VxlanId: 1})
					}
				}
				giveAll(t, on, []string{c.own + c.neighbour[len(c.neighbour)-3:], c.overlapping})
				neighbour := neighbourAt(t, "lan-far", c.neighbour, c.own)
				must(t, r.Hold(addr, inner.MTU))
				defer r.Detach(addr)
				r.repair(t.Context(), true)

				answers := func(at netip.Addr, want bool) {
					within := map[bool]time.Duration{false: 100 * time.Millisecond, true: time.Minute}[want]
					if err := network.Within(neighbour, func() error {
						_, err := (&net.Dialer{Timeout: within}).DialContext(t.Context(), "tcp", netip.AddrPortFrom(at, 1).String())
						return err
					}); errors.Is(err, unix.ECONNREFUSED) != want {
						t.Errorf("at %s, the neighbour gets: %v", at, err)
					}
				}
				answers(netip.MustParsePrefix(c.overlapping).Addr(), true)
				answers(addr, link == "bridge of containers")
				answers(r.tunnel.own(addr), link == "bridge of containers")
			})
		}
	}
}

func TestOnlyAMovesTargetGetsItsQueueBackAfterAFlush(t *testing.T) {
	at := netip.MustParseAddr("172.16.128.1")
	r := newRouter(t, map[string]routes.Route{"a": {Address: at, Owner: "two"}})
	must(t, errors.Join(r.Hold(at, inner.MTU), r.Attach("a", at)))
	defer r.Detach(at)
	queuesAfterFlush := func() bool {
		must(t, errors.Join(take(waiting(at), at.AsSlice()), take(away(at), at.AsSlice())))
		r.repair(t.Context(), true)
		return len(contentOf(waiting(at))) > 0
	}
	if !queuesAfterFlush() {
		t.Error("the target sends diverted packets back to the source")
	}
	must(t, errors.Join(r.ReleaseAgain("a", at), r.Close(at)))
	if queuesAfterFlush() {
		t.Error("a former source keeps packets that it should send on")
	}
}

func TestAnUnchangedNetworkIsNotReadAgain(t *testing.T) {
	at := netip.MustParseAddr("172.16.128.1")
	r := newRouter(t, map[string]routes.Route{"a": {Address: at, Owner: "two"}})
	changes := network.WatchChanges()
	defer changes.Close()
	for _, remove := range []func() error{
		func() error { return netlink.RouteDel(&netlink.Route{Dst: only(at)}) },
		func() error { return take(members(at), []byte{10}) },
		func() error {
			return netlink.NeighDel(&netlink.Neigh{LinkIndex: r.tunnel.index, IP: routes.HostAddress(2, at).AsSlice()})
		},
	} {
		for changes.Occurred() { // it ends, so looking changes nothing
			r.repair(t.Context(), true)
		}
		must(t, remove())
		if missing, _ := r.missing(); missing == "" || !changes.Occurred() {
			t.Errorf("the removal of %q is not seen", missing)
		}
		r.repair(t.Context(), true)
		if missing, err := r.missing(); missing != "" || err != nil {
			t.Errorf("after the repair %q is missing: %v", missing, err)
		}
	}
}

// BenchmarkCheck measures one check of a host with 500 workloads, in a cluster with 2,000.
func BenchmarkCheck(b *testing.B) {
	all := map[string]routes.Route{}
	for addr := range inner.Addresses() {
		if n := len(all); n < 2000 {
			all[fmt.Sprint("w", n)] = routes.Route{Address: addr, Owner: []string{"here", "two", "two", "three"}[n%4]}
		}
	}
	r := newRouter(b, nil)
	r.change(all)
	for name, route := range all {
		if route.Owner == "here" {
			must(b, errors.Join(r.Hold(route.Address, inner.MTU), r.Attach(name, route.Address), r.ReleaseAgain(name, route.Address)))
		}
	}
	changes := network.WatchChanges()
	defer changes.Close()
	r.repair(b.Context(), changes.Occurred())
	for name, changed := range map[string]bool{"quiet": false, "after a change": true} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				r.repair(b.Context(), changes.Occurred() || changed)
			}
		})
	}
}
