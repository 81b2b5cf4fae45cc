package address_test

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
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/model/routes"
	"drover/internal/model/workload"
	"drover/testenv/addresstest"
	"drover/testenv/testwait"
	"drover/worker/network"
	"drover/worker/network/address"
	"drover/worker/network/routed"
	"drover/worker/tree/cgroup"
)

// TestMain runs the tests as a host of their own, in new namespaces.
func TestMain(m *testing.M) {
	const inside = "ADDRESS_TEST_INSIDE"
	if os.Getenv(inside) != "" {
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

// onASegment gives this host the link "up", and returns the namespace of a neighbour at 10.0.0.2. The neighbour has the
// link's other end itself: a macvlan on it would queue broadcasts, and show an announcement during a later step.
func onASegment(t *testing.T) (h address.Host, neighbour string) {
	t.Helper()
	h = address.Host{Dir: t.TempDir(), Prober: &network.Prober{}, Log: slog.Default(), Go: func(f func(context.Context)) { f(t.Context()) }}
	link := func(name string) netlink.Link { return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: name}} }
	h.Ledger = &address.Ledger{}
	own, _ := netlink.ParseAddr("10.0.0.1/24")
	neighbour = filepath.Join(h.Dir, "neighbour")
	err := errors.Join(netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "up"}, PeerName: "far"}),
		netlink.LinkSetUp(link("lo")), netlink.LinkSetUp(link("up")), netlink.AddrAdd(link("up"), own),
		network.Create(t.Context(), neighbour, network.Config{Address: netip.MustParsePrefix("10.0.0.2/24"), Link: network.Nowhere}),
		plugIn(neighbour, link("far")))
	t.Cleanup(func() {
		if err := errors.Join(netlink.LinkDel(link("up")), network.Delete(context.Background(), neighbour)); err != nil {
			t.Error(err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return h, neighbour
}

// plugIn puts a link in the place of a namespace's eth0, with the same address.
func plugIn(nsPath string, link netlink.Link) error {
	ns, err := os.Open(nsPath)
	if err != nil {
		return err
	}
	defer ns.Close()
	if err := netlink.LinkSetNsFd(link, int(ns.Fd())); err != nil {
		return err
	}
	return network.Within(nsPath, func() error {
		old, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		has, err := netlink.AddrList(old, netlink.FAMILY_V4)
		if err != nil {
			return err
		}
		if link, err = netlink.LinkByName(link.Attrs().Name); err != nil {
			return err
		}
		return errors.Join(netlink.LinkDel(old), netlink.LinkSetName(link, "eth0"),
			netlink.AddrAdd(link, &netlink.Addr{IPNet: has[0].IPNet}), netlink.LinkSetUp(link))
	})
}

func TestEveryAddressKeepsTheContract(t *testing.T) {
	const at = "10.0.0.50/24"
	for name, s := range map[string]workload.Spec{
		"none":     {Kind: workload.Run},
		"held":     {Kind: workload.Adopt, Address: at, Link: "up"},
		"macvlan":  {Kind: workload.Run, Address: at, Link: "up"},
		"isolated": {Kind: workload.Run, Address: at, Link: network.Nowhere},
	} {
		t.Run(name, func(t *testing.T) {
			h, neighbour := onASegment(t)
			defer address.NewChecker(h.Ledger).Close()
			s.Name = name
			addresstest.Run(t, h.Of(s), func(want bool) bool {
				who, within := "", map[bool]time.Duration{false: 50 * time.Millisecond, true: time.Minute}[want]
				if err := network.Within(neighbour, func() (err error) {
					who, err = network.Holder(t.Context(), "eth0", netip.MustParsePrefix(at), within)
					return err
				}); err != nil {
					t.Fatal(err)
				}
				return who != ""
			})
		})
	}
}

func TestAFenceInTheHostsNetworkOutlastsAFlush(t *testing.T) {
	h, neighbour := onASegment(t)
	const at = "10.0.0.50/24"
	a := h.Of(workload.Spec{Name: "db", Kind: workload.Adopt, Address: at, Link: "up"})
	check := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	flushed := func(when string) {
		t.Helper()
		c := &nftables.Conn{}
		c.FlushRuleset()
		check("flush", c.Flush())
		check(when, network.Within(neighbour, func() error {
			who, err := network.Holder(t.Context(), "eth0", netip.MustParsePrefix(at), 50*time.Millisecond)
			if who != "" {
				return errors.New("the host answers")
			}
			return err
		}))
	}
	checker := address.NewChecker(h.Ledger)
	check("attach", a.Attach(t.Context(), true))
	defer func() { check("detach", a.Detach(t.Context())) }()
	flushed("on a target")
	check("fence", errors.Join(a.Detach(t.Context()), a.Attach(t.Context(), false), a.Fence(t.Context())))
	flushed("on a source")

	problems := checker.Check(t.Context(), []address.Address{a})
	if intact, err := network.FenceIntact("", a.Addr()); !intact || len(problems) > 0 {
		t.Errorf("the fence is not repaired: %v, %+v", err, problems)
	}
	check("withdraw", a.Withdraw(t.Context()))
	checker.Close()
	flushed("as a stale copy, without a worker")
}

func TestAnAddressThatHasLeftIsNotAnnouncedAgain(t *testing.T) {
	h, neighbour := onASegment(t)
	at := netip.MustParsePrefix("10.0.0.50/24")
	a := h.Of(workload.Spec{Name: "db", Kind: workload.Adopt, Address: at.String(), Link: "up"})
	// The address on lo stands for one that leaves between a repetition's look at it and its frame.
	err := errors.Join(os.WriteFile("/proc/sys/net/ipv4/conf/up/arp_ignore", []byte("1"), 0),
		a.Attach(t.Context(), false), network.DropAddress(t.Context(), at.Addr()),
		network.HoldAddress(t.Context(), "lo", netip.PrefixFrom(at.Addr(), 32)))
	err = errors.Join(err, network.Within(neighbour, func() error {
		who, err := network.Holder(t.Context(), "eth0", at, network.AnswersTake)
		if who != "" {
			t.Errorf("%s has announced it", who)
		}
		return err
	}), a.Detach(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
}

func TestALinkThatCannotBeAskedDoesNotSayThatAnAddressIsFree(t *testing.T) {
	h, _ := onASegment(t)
	who, err := h.Of(workload.Spec{Kind: workload.Adopt, Address: "10.0.9.9/32", Link: "lo"}).Holder(t.Context())
	if who != "" || !errors.Is(err, address.ErrUnknown) {
		t.Errorf("got %q, %v", who, err)
	}
}

// The lease of a source that is rolled back may have expired, and it goes only after the rollback.
func TestADroppedAnnouncementHoldsUpNothingAndIsSentLater(t *testing.T) {
	h, neighbour := onASegment(t)
	a, at := h.Of(workload.Spec{Name: "db", Kind: workload.Run, Address: "10.0.0.50/24", Link: "up"}), net.ParseIP("10.0.0.50")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	mount, err := cgroup.Mount()
	must(err)
	group, err := os.MkdirTemp(mount, "drover-test-")
	must(err)
	defer os.Remove(group)
	must(a.Attach(t.Context(), true))
	defer func() { must(a.Detach(t.Context())) }()
	expired, err := a.Timed(group)
	must(err)
	must(expired.Raise(0, func() error { return nil }))

	target := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	var seen *netlink.Handle
	must(network.Within(neighbour, func() (err error) {
		seen, err = netlink.NewHandle(unix.NETLINK_ROUTE)
		return err
	}))
	defer seen.Close()
	link, err := seen.LinkByName("eth0")
	must(err)
	must(seen.NeighSet(&netlink.Neigh{LinkIndex: link.Attrs().Index, State: netlink.NUD_STALE, IP: at, HardwareAddr: target}))

	must(errors.Join(a.Publish(t.Context()), expired.Remove()))
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); runtime.Gosched() {
		all, _ := seen.NeighList(link.Attrs().Index, netlink.FAMILY_V4) // an interrupted list is asked for again
		if slices.ContainsFunc(all, func(n netlink.Neigh) bool { return n.IP.Equal(at) && !slices.Equal(n.HardwareAddr, target) }) {
			return
		}
	}
	t.Error("the neighbour still sends to the target")
}

func TestAnAddressInAClusterNetworkKeepsTheContract(t *testing.T) {
	const at = "10.99.0.5"
	for _, kind := range []workload.Kind{workload.Run, workload.Adopt} {
		t.Run(string(kind), func(t *testing.T) {
			h, neighbour := onASegment(t)
			h.Router = routed.Open(t.Context(), routed.Config{
				Settings: routed.Settings{Address: "10.0.0.1"}, Host: "here", StateDir: t.TempDir(), RunDir: t.TempDir(), Log: h.Log,
				NetNS: func(name string) string { return filepath.Join(h.Dir, name) },
			})
			h.Router.Take(&routes.Update{View: routes.View{
				Version:  routes.Version{Line: 1, Count: 1},
				Networks: []routes.Network{{Name: "dc", Range: netip.MustParsePrefix("10.99.0.0/24"), Announce: routes.Table, MTU: 1450}},
				Members:  map[string]routes.Member{"here": {Number: 1, Tunnel: netip.MustParseAddrPort("10.0.0.1:7203")}},
			}}, false)
			defer h.Router.Take(&routes.Update{View: routes.View{Version: routes.Version{Line: 1, Count: 2}}}, false)
			if err := network.Within(neighbour, func() error { return netlink.RouteAdd(&netlink.Route{Gw: net.ParseIP("10.0.0.1")}) }); err != nil {
				t.Fatal(err)
			}
			addresstest.Run(t, h.Of(workload.Spec{Name: "db", Kind: kind, Network: "dc", Address: at + "/32"}), func(want bool) bool {
				within := map[bool]time.Duration{false: 50 * time.Millisecond, true: time.Minute}[want]
				return errors.Is(network.Within(neighbour, func() error {
					_, err := (&net.Dialer{Timeout: within}).DialContext(t.Context(), "tcp", at+":1")
					return err
				}), unix.ECONNREFUSED)
			})
		})
	}
}

func TestAnAdoptedAddressReachesNeighboursThatKnewItElsewhere(t *testing.T) {
	h, neighbour := onASegment(t)
	a := h.Of(workload.Spec{Name: "db", Kind: workload.Adopt, Address: "10.0.0.50/24", Link: "up"})
	old := netlink.Neigh{IP: a.Addr().AsSlice(), HardwareAddr: []byte{2, 0, 0, 0, 0, 9}, State: netlink.NUD_REACHABLE}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(network.Within(neighbour, func() error {
		link, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		old.LinkIndex = link.Attrs().Index
		return netlink.NeighSet(&old)
	}))
	learned := func() (has bool) {
		check(network.Within(neighbour, func() error {
			all, err := netlink.NeighList(old.LinkIndex, netlink.FAMILY_V4)
			has = slices.ContainsFunc(all, func(n netlink.Neigh) bool {
				return n.IP.Equal(old.IP) && !slices.Equal(n.HardwareAddr, old.HardwareAddr)
			})
			return err
		}))
		return has
	}
	check(errors.Join(a.Fence(t.Context()), a.Attach(t.Context(), false)))
	time.Sleep(50 * time.Millisecond) //nolint:forbidigo // nothing may arrive in this time
	if learned() {
		t.Error("the address was announced behind its fence")
	}
	check(errors.Join(a.Detach(t.Context()), a.Attach(t.Context(), false)))
	testwait.Until(t, "the neighbour no longer sends to the address's former host", learned)
	check(a.Detach(t.Context()))
}
