package netstate

import (
	"bytes"
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
	"drover/worker/network"
)

var own = netip.MustParsePrefix("10.0.0.50/24")

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newNamespace makes a workload's namespace on a host of its own, and runs set in it.
func newNamespace(t testing.TB, fenced bool, set func() error) string {
	t.Helper()
	runtime.LockOSThread() // the thread is the host, and ends with the test
	must(t, unix.Unshare(unix.CLONE_NEWNET))
	host, err := os.Open(thisThread) // it outlives the thread's next
	must(t, err)
	t.Cleanup(func() { host.Close() })
	must(t, errors.Join(netlink.LinkAdd(veth("up", "far")), netlink.LinkSetUp(byName("up")), netlink.LinkSetUp(byName("far"))))
	path := filepath.Join(t.TempDir(), "ns")
	must(t, network.Create(t.Context(), path, network.Config{Address: own, Link: "up", Gateway: netip.MustParseAddr("10.0.0.1"), Fenced: fenced}))
	t.Cleanup(func() { must(t, unix.Unmount(path, unix.MNT_DETACH)) })
	if set != nil {
		must(t, network.Within(path, set))
	}
	return path
}

func veth(name, peer string) netlink.Link {
	l := &netlink.Veth{LinkAttrs: netlink.NewLinkAttrs(), PeerName: peer}
	l.Name = name
	return l
}

func byName(name string) netlink.Link {
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: name}}
}

// addBridge makes br0 with one port.
func addBridge(port string) error {
	bridge := &netlink.Bridge{LinkAttrs: netlink.NewLinkAttrs()}
	bridge.Name = "br0"
	return errors.Join(netlink.LinkAdd(bridge), netlink.LinkSetMaster(byName(port), bridge))
}

func addRule(family nftables.TableFamily, steps ...expr.Any) error {
	c := &nftables.Conn{}
	table := c.AddTable(&nftables.Table{Family: family, Name: "own"})
	c.AddRule(&nftables.Rule{Table: table, Chain: c.AddChain(&nftables.Chain{Table: table, Name: "in"}), Exprs: steps})
	return c.Flush()
}

func read(t testing.TB, path string) *State {
	t.Helper()
	s, err := Read(path, own.Addr(), nil)
	must(t, err)
	return s
}

// carry sets a state in a namespace, by way of its stored form.
func carry(t testing.TB, s *State, path string) {
	t.Helper()
	var stored State
	b, err := json.Marshal(s)
	must(t, errors.Join(err, s.Refusal(), json.Unmarshal(b, &stored)))
	target, err := NewTarget(path, own.Addr())
	must(t, err)
	missed, err := target.Configure(&stored)
	must(t, errors.Join(err, target.Protect(path, &stored)))
	if len(missed) > 0 {
		t.Errorf("missed: %v", missed)
	}
}

func TestANewNamespaceHasNothingOfItsOwnEvenBehindAFence(t *testing.T) {
	s := read(t, newNamespace(t, true, nil))
	if added := s.Added(own.Addr()); len(added)+len(s.Stuck) > 0 {
		t.Errorf("added %v, stuck %v", added, s.Stuck)
	}
}

// addLeaseFilter gives lo a filter like the fence of a lease on a kernel without tcx.
func addLeaseFilter() error {
	prog, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, -1), asm.Return()}})
	if err != nil {
		return err
	}
	defer prog.Close()
	return network.AttachClsact(1, 1, "lease", prog)
}

func TestTheFilterOfALeaseIsNoPartOfANetwork(t *testing.T) {
	target := newNamespace(t, true, nil)
	carry(t, read(t, newNamespace(t, false, addLeaseFilter)), target)
	must(t, network.Within(target, func() error {
		found, err := network.FindClsact("lease")
		if len(found) > 0 {
			t.Errorf("the target has the filters %v", found)
		}
		return err
	}))
}

func TestWhatCannotBeCarriedIsNamed(t *testing.T) {
	for want, set := range map[string]func() error{
		"link eth0 (as a port of a bridge": func() error { return addBridge("eth0") },
		"an eth0 that is down":             func() error { return netlink.LinkSetDown(byName("eth0")) },
		"link over (of type vxlan)": func() error {
			return netlink.LinkAdd(&netlink.Vxlan{LinkAttrs: netlink.LinkAttrs{Name: "over"}, VxlanId: 7})
		},
		"queueing discipline ingress of lo": func() error {
			return netlink.QdiscAdd(&netlink.Ingress{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: 1, Parent: netlink.HANDLE_INGRESS}})
		},
		"queueing discipline clsact of lo": func() error {
			return errors.Join(addLeaseFilter(), netlink.FilterAdd(&netlink.U32{FilterAttrs: netlink.FilterAttrs{
				LinkIndex: 1, Parent: netlink.HANDLE_MIN_INGRESS, Protocol: unix.ETH_P_ALL,
			}}))
		},
		"dup in the netdev table own": func() error {
			return addRule(nftables.TableFamilyNetdev, &expr.Immediate{Register: 1, Data: rawnl.U32(1)}, &expr.Dup{RegAddr: 1, RegDev: 1, IsRegDevSet: true})
		},
	} {
		t.Run(want, func(t *testing.T) {
			if err := read(t, newNamespace(t, false, set)).Refusal(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestCarryingLeavesTheFenceAsItIs(t *testing.T) {
	const limit = "/proc/sys/net/ipv4/icmp_ratelimit"
	source := newNamespace(t, false, func() error {
		return errors.Join(os.WriteFile(limit, []byte("80"), 0), addRule(nftables.TableFamilyINet, &expr.Verdict{Kind: expr.VerdictAccept}))
	})
	must(t, errors.Join(network.Fence(t.Context(), source, own.Addr()), network.Open(t.Context(), source, own.Addr())))
	target := newNamespace(t, true, nil)
	carry(t, read(t, source), target)
	if fenced, err := network.Fenced(t.Context(), target, own.Addr()); !fenced || err != nil {
		t.Errorf("fenced: %v, %v", fenced, err)
	}
	must(t, network.Unfence(t.Context(), target, own.Addr()))
	if got := read(t, target).Sysctls["ipv4"]["icmp_ratelimit"]; got != "80" {
		t.Errorf("after the fence, the limit that it had lifted is %s", got)
	}
}

func TestRulesAndRoutesFollowALinkThatHasAnotherIndex(t *testing.T) {
	source := newNamespace(t, false, func() error {
		err := errors.Join(netlink.LinkAdd(veth("near", "far")), addBridge("near"), netlink.LinkSetUp(byName("br0")), netlink.RouteDel(
			&netlink.Route{Gw: []byte{10, 0, 0, 1}}))
		bridge, missing := netlink.LinkByName("br0")
		if err := errors.Join(err, missing); err != nil {
			return err
		}
		return errors.Join(
			netlink.RouteAdd(&netlink.Route{LinkIndex: bridge.Attrs().Index, Dst: netlink.NewIPNet([]byte{192, 0, 2, 1})}),
			addRule(nftables.TableFamilyINet, &expr.Meta{Key: expr.MetaKeyIIF, Register: 1},
				&expr.Cmp{Register: 1, Data: rawnl.U32(uint32(bridge.Attrs().Index))}, &expr.Verdict{Kind: expr.VerdictDrop}))
	})
	s := read(t, source)
	if added := s.Added(own.Addr()); !slices.Equal(added, []string{"firewall rules", "links", "routes"}) {
		t.Errorf("added: %v", added)
	}
	_, err := s.Outline().Try()
	must(t, err)
	target := newNamespace(t, true, func() error {
		return errors.Join(netlink.LinkAdd(veth("drover-a", "drover-b")), netlink.LinkAdd(veth("drover-c", "drover-d")))
	})
	carry(t, s, target)
	got := read(t, target)
	was, _ := named(s.Links, "br0")
	is, _ := named(got.Links, "br0")
	_, rule := rawnl.Split(got.NFTables[len(got.NFTables)-1].Body, rawnl.SizeofNfgenmsg)
	if index := rawnl.Uint32(expressionsOf(rule)[1].Get(unix.NFTA_CMP_DATA, unix.NFTA_DATA_VALUE)); was.Index == is.Index || index != is.Index {
		t.Errorf("br0 was link %d and is %d; the rule is for %d", was.Index, is.Index, index)
	}
	must(t, network.Within(target, func() error {
		if to, err := netlink.RouteGet([]byte{192, 0, 2, 1}); err != nil || to[0].LinkIndex != int(is.Index) {
			t.Errorf("its route: %v, %v", to, err)
		}
		if to, err := netlink.RouteGet([]byte{192, 0, 2, 2}); err == nil {
			t.Errorf("the default route that it had deleted is back: %v", to)
		}
		return nil
	}))
}

func TestATranslatedConnectionStaysTracked(t *testing.T) {
	source := newNamespace(t, false, func() error {
		c := &nftables.Conn{}
		table := c.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: "own"})
		chain := c.AddChain(&nftables.Chain{
			Table: table, Name: "out", Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityNATDest,
		})
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
			&expr.Immediate{Register: 1, Data: []byte{0, 70}}, &expr.Redir{RegisterProtoMin: 1},
		}})
		l, err := net.Listen("tcp4", ":70")
		if err := errors.Join(err, c.Flush()); err != nil {
			return err
		}
		t.Cleanup(func() { l.Close() })
		conn, err := net.Dial("tcp4", "10.0.0.9:80")
		if err == nil {
			t.Cleanup(func() { conn.Close() })
		}
		return err
	})
	tuples := func(s *State) (all [][]byte) {
		for _, body := range s.Flows {
			_, a := rawnl.Split(body, rawnl.SizeofNfgenmsg)
			all = append(all, a.Without(nl.CTA_TIMEOUT).Encode(nil))
		}
		return all
	}
	s, target := read(t, source), newNamespace(t, true, nil)
	carry(t, s, target)
	if got := tuples(read(t, target)); len(got) != 1 || !slices.EqualFunc(got, tuples(s), bytes.Equal) {
		t.Errorf("got %x, want %x", got, tuples(s))
	}
}

func TestWhatChangesJustBeforeTheFreezeIsRead(t *testing.T) {
	path := newNamespace(t, false, nil)
	from := NewSource(path)
	defer from.Close()
	for _, link := range []string{"eth0", "near"} {
		must(t, network.Within(path, func() error {
			if link != "eth0" {
				_ = netlink.LinkAdd(veth(link, "far")) // the write fails without it
			}
			return os.WriteFile(sysctlRoot+"/ipv4/conf/"+link+"/arp_accept", []byte("1"), 0)
		}))
		s, err := from.Read(own.Addr(), nil)
		must(t, err)
		if got := s.Sysctls["ipv4/conf/"+link]["arp_accept"]; got != "1" {
			t.Errorf("arp_accept of %s is %q", link, got)
		}
	}
}

// BenchmarkPlain measures what a workload that has set nothing costs in the blackout.
func BenchmarkPlain(b *testing.B) {
	path := newNamespace(b, true, nil)
	s := read(b, path)
	b.Run("read", func(b *testing.B) {
		from := NewSource(path)
		defer from.Close()
		for b.Loop() {
			_, err := from.Read(own.Addr(), nil)
			must(b, err)
		}
	})
	b.Run("set", func(b *testing.B) {
		target, err := NewTarget(path, own.Addr())
		stored, unfit := json.Marshal(s)
		must(b, errors.Join(err, unfit))
		for b.Loop() {
			var s State
			must(b, json.Unmarshal(stored, &s))
			_, err := target.Configure(&s)
			must(b, err)
		}
		b.ReportMetric(float64(len(stored)), "bytes")
	})
}
