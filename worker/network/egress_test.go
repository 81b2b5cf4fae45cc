package network

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/testenv/testwait"
)

func withoutTCX(t *testing.T) {
	was := hasTCX
	hasTCX = func() bool { return false }
	t.Cleanup(func() { hasTCX = was })
}

func withAndWithoutTCX(t *testing.T, test func(*testing.T)) {
	t.Run("as the kernel has it", test)
	t.Run("by clsact", func(t *testing.T) { withoutTCX(t); test(t) })
}

// tcHost is a host with a server at its own address, and a client.
type tcHost struct {
	*lan
	addr  netip.Addr
	index int
	mac   net.HardwareAddr
}

func newTCHost(t *testing.T) *tcHost {
	h := &tcHost{lan: newLAN(t), addr: netip.MustParseAddr("10.0.0.1")}
	h.host("client", "10.0.0.2/24")
	h.host("alpha", "10.0.0.1/24")
	h.do(func() error {
		return withLink(eth0, func(_ *netlink.Handle, l netlink.Link) error {
			h.index, h.mac = l.Attrs().Index, l.Attrs().HardwareAddr
			return nil
		})
	})
	echo(h.listen(h.path("alpha"), port(h.addr)))
	return h
}

func (h *tcHost) do(f func() error) { h.t.Helper(); h.in("alpha", f) }

func (h *tcHost) wantAnswers(when string, answers bool) {
	h.t.Helper()
	h.forget("client")
	limit := map[bool]time.Duration{true: time.Minute, false: 200 * time.Millisecond}[answers]
	if _, err := h.dial(h.path("client"), port(h.addr), limit); (err == nil) != answers {
		h.t.Fatalf("%s, a connection: %v", when, err)
	}
}

// setup lists the link's qdiscs and filters.
func (h *tcHost) setup() (all []string) {
	h.do(func() error {
		l := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: h.index}}
		qdiscs, err := netlink.QdiscList(l)
		for _, q := range qdiscs {
			all = append(all, fmt.Sprint(q.Type(), q.Attrs().Handle))
		}
		for _, parent := range []uint32{netlink.HANDLE_MIN_INGRESS, netlink.HANDLE_MIN_EGRESS} {
			filters, _ := netlink.FilterList(l, parent) // there may be no qdisc
			for _, f := range filters {
				all = append(all, fmt.Sprint(f.Type(), f.Attrs()))
			}
		}
		return err
	})
	return all
}

func (h *tcHost) wantSetup(when string, want []string) {
	h.t.Helper()
	if got := h.setup(); !slices.Equal(got, want) {
		h.t.Errorf("%s the link has %q, want %q", when, got, want)
	}
}

func (h *tcHost) qdisc(kind string) netlink.Qdisc {
	return &netlink.GenericQdisc{QdiscType: kind, QdiscAttrs: netlink.QdiscAttrs{LinkIndex: h.index, Parent: netlink.HANDLE_CLSACT}}
}

// addU32 and addAccepting add a filter as an operator would. The second sends every frame, past all later filters.
func (h *tcHost) addU32(parent uint32, priority uint16) error {
	return netlink.FilterAdd(&netlink.U32{FilterAttrs: netlink.FilterAttrs{LinkIndex: h.index, Parent: parent, Priority: priority, Protocol: unix.ETH_P_IP}})
}

func (h *tcHost) addAccepting(priority uint16) error {
	prog, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()}})
	if err != nil {
		return err
	}
	defer prog.Close()
	return netlink.FilterReplace(&netlink.BpfFilter{Fd: prog.FD(), Name: "theirs", DirectAction: true, FilterAttrs: netlink.FilterAttrs{
		LinkIndex: h.index, Parent: netlink.HANDLE_MIN_EGRESS, Handle: 1, Priority: priority, Protocol: unix.ETH_P_ALL,
	}})
}

func (h *tcHost) raise(t *testing.T, until time.Duration) (*TimedFence, error) {
	f := &TimedFence{Cgroup: emptyCgroup(t), Link: eth0, Address: h.addr}
	return f, within(h.path("alpha"), func() error { return f.Raise(until, func() error { return nil }) })
}

func (h *tcHost) mustRaise(t *testing.T, until time.Duration) *TimedFence {
	t.Helper()
	f, err := h.raise(t, until)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func (h *tcHost) stands(f *TimedFence) (stands bool) {
	h.do(func() error { stands = f.Stands(); return nil })
	return stands
}

func (h *tcHost) mute(mac net.HardwareAddr) (muted io.Closer) {
	h.do(func() (err error) { muted, err = Mute(eth0, []Sender{{MAC: mac}}); return err })
	return muted
}

func TestAFenceByClsactRunsFirstAndLeavesALinkAsItWas(t *testing.T) {
	withoutTCX(t)
	for name, set := range map[string]func(*tcHost) error{
		"nothing":        func(*tcHost) error { return nil },
		"an empty qdisc": func(h *tcHost) error { return netlink.QdiscAdd(h.qdisc("clsact")) },
		"a root qdisc": func(h *tcHost) error {
			return netlink.QdiscAdd(netlink.NewHtb(netlink.QdiscAttrs{LinkIndex: h.index, Handle: 1 << 16, Parent: netlink.HANDLE_ROOT}))
		},
		"filters": func(h *tcHost) error {
			return errors.Join(netlink.QdiscAdd(h.qdisc("clsact")), h.addAccepting(1), h.addU32(netlink.HANDLE_MIN_INGRESS, 1), h.addU32(netlink.HANDLE_MIN_EGRESS, 2))
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newTCHost(t)
			h.do(func() error { return set(h) })
			before := h.setup()
			first := h.mustRaise(t, math.MaxInt64)
			h.wantAnswers("before the deadline", true)
			second := h.mustRaise(t, 0)
			if !h.stands(first) || !h.stands(second) {
				t.Error("a fence that was raised does not stand")
			}
			h.do(first.Remove)
			h.wantAnswers("behind the second fence", false)
			h.do(second.Remove)
			h.wantAnswers("without fences", true)
			h.wantSetup("afterwards", before)
		})
	}
}

func TestAFenceByClsactIsRefusedWhereItCannotRunFirst(t *testing.T) {
	withoutTCX(t)
	for name, set := range map[string]func(*tcHost) error{
		"an ingress qdisc": func(h *tcHost) error { return netlink.QdiscAdd(h.qdisc("ingress")) },
		"a filter of the first priority": func(h *tcHost) error {
			return errors.Join(netlink.QdiscAdd(h.qdisc("clsact")), h.addU32(netlink.HANDLE_MIN_EGRESS, 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newTCHost(t)
			h.do(func() error { return set(h) })
			before := h.setup()
			f, err := h.raise(t, 0)
			if errs.KindOf(err) != errs.Refused {
				t.Errorf("raising it: %v", err)
			}
			h.do(f.Remove)
			h.wantSetup("afterwards", before)
		})
	}
}

func TestAFenceByClsactNoLongerStandsBehindAFilterOrWithoutItsQdisc(t *testing.T) {
	withoutTCX(t)
	h := newTCHost(t)
	first := h.mustRaise(t, 0)
	if h.do(func() error { return h.addAccepting(1) }); h.stands(first) {
		t.Error("it stands behind a filter that sends everything")
	}
	second := h.mustRaise(t, 0)
	h.do(first.Remove)
	h.wantAnswers("after the repair", false)
	if h.do(second.Remove); len(h.setup()) != 3 {
		t.Errorf("the link has %q, want its root, and clsact with the operator's filter", h.setup())
	}
	third := h.mustRaise(t, 0)
	if h.do(func() error { return netlink.QdiscDel(h.qdisc("clsact")) }); h.stands(third) {
		t.Error("it stands without its qdisc")
	}
	h.do(third.Remove)
}

func TestMutingDropsOnlyTheSendersFramesAndLeavesNothing(t *testing.T) {
	withAndWithoutTCX(t, func(t *testing.T) {
		h := newTCHost(t)
		before := h.setup()
		other := h.mute(net.HardwareAddr{2, 0, 0, 0, 0, 1})
		h.wantAnswers("while another is muted", true)
		own := h.mute(h.mac)
		h.do(other.Close)
		h.do(RemoveEndedMutes)
		h.wantAnswers("while it is muted", false)
		h.do(own.Close)
		h.wantAnswers("afterwards", true)
		h.wantSetup("afterwards", before)
	})
}

func TestMutingByClsactEndsWithItsProcess(t *testing.T) {
	withoutTCX(t)
	h := newTCHost(t)
	before := h.setup()
	muted := h.mute(h.mac).(muteFilter)
	fence := h.mustRaise(t, math.MaxInt64)
	h.do(muted.table.Close) // all that the end of the process does
	testwait.Until(t, "the kernel has emptied the table", func() bool { return !programExists(muted.id) })
	h.wantAnswers("after the process", true)
	if h.do(RemoveEndedMutes); !h.stands(fence) {
		t.Error("the next worker has removed the fence of a lease")
	}
	h.do(fence.Remove)
	h.wantSetup("after the next worker's start", before)
}
