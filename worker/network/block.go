package network

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/vishvananda/netlink"

	"drover/internal/errs"
	"drover/internal/wait"
)

// Sender identifies a tree's frames on a host link.
type Sender struct {
	MAC    net.HardwareAddr // of a tree with a network of its own
	Link   int              // of one whose packets the host forwards: the index of the link by which they come in
	Cgroup uint64           // else the id of its cgroup
}

// Mute drops the frames that senders send out of a link of the host, until the result is closed or this process ends.
// What they send to others on this host passes.
func Mute(name string, senders []Sender) (blocked io.Closer, err error) {
	err = withLink(name, func(_ *netlink.Handle, l netlink.Link) error {
		prog, err := ebpf.NewProgram(&ebpf.ProgramSpec{Name: "drover_mute", Type: ebpf.SchedCLS, Instructions: dropping(senders)})
		if err != nil {
			return err
		}
		defer prog.Close()
		blocked, err = attachMute(l.Attrs().Index, prog)
		return err
	})
	if err != nil {
		return nil, errs.Wrap(err, "mute services on link %s", name)
	}
	return blocked, nil
}

// dropping returns a program that drops the senders' frames.
func dropping(senders []Sender) asm.Instructions {
	const sourceAt, sourceSize = 6, 6
	const frame, mac, cgroup, cameBy = asm.R6, asm.R7, asm.R8, asm.R9
	const ingressAt = 36 // in struct __sk_buff
	prog := asm.Instructions{
		asm.Mov.Reg(frame, asm.R1),
		asm.LoadMem(cameBy, frame, ingressAt, asm.Word),
		asm.FnSkbCgroupId.Call(),
		asm.Mov.Reg(cgroup, asm.R0),
		asm.Mov.Imm(mac, 0),
		asm.StoreMem(asm.RFP, -8, mac, asm.DWord),
		asm.Mov.Reg(asm.R1, frame),
		asm.Mov.Imm(asm.R2, sourceAt),
		asm.Mov.Reg(asm.R3, asm.RFP),
		asm.Add.Imm(asm.R3, -8),
		asm.Mov.Imm(asm.R4, sourceSize),
		asm.FnSkbLoadBytes.Call(),
		asm.LoadMem(mac, asm.RFP, -8, asm.DWord),
		asm.Mov.Imm(asm.R0, dropFrame),
	}
	for i, s := range senders {
		has, want := cgroup, s.Cgroup
		if s.MAC != nil {
			var padded [8]byte
			copy(padded[:], s.MAC)
			has, want = mac, binary.NativeEndian.Uint64(padded[:])
		} else if s.Link != 0 {
			has, want = cameBy, uint64(s.Link)
		}
		prog = append(prog,
			asm.LoadImm(asm.R1, int64(want), asm.DWord).WithSymbol(strconv.Itoa(i)),
			asm.JNE.Reg(has, asm.R1, strconv.Itoa(i+1)),
			asm.Return())
	}
	return append(prog, asm.Mov.Imm(asm.R0, nextProgram).WithSymbol(strconv.Itoa(len(senders))), asm.Return())
}

// maxAsked is how many neighbours Hears asks.
const maxAsked = 32

// Hears reports whether any frame arrives on a link of the host in that time. It asks the neighbours that the host
// knows, so that a quiet network answers too.
func Hears(ctx context.Context, name string, within time.Duration) (hears bool, err error) {
	err = withLink(name, func(h *netlink.Handle, before netlink.Link) error {
		known, err := list(func() ([]netlink.Neigh, error) { return h.NeighList(before.Attrs().Index, netlink.FAMILY_ALL) })
		if err != nil {
			return err
		}
		for _, n := range known[:min(len(known), maxAsked)] {
			if addr, _ := netip.AddrFromSlice(n.IP); addr.IsValid() && !addr.IsMulticast() {
				_, _ = WhoHas(ctx, name, addr.Unmap(), 0) // the answer counts as any frame does
			}
		}
		if !wait.Sleep(ctx, within) {
			return ctx.Err()
		}
		after, err := h.LinkByIndex(before.Attrs().Index)
		if err != nil {
			return err
		}
		was, is := before.Attrs().Statistics, after.Attrs().Statistics
		hears = was == nil || is == nil || is.RxPackets != was.RxPackets
		return nil
	})
	return hears, err
}

// Uplinks returns the links of the host's default routes or, if there are none, all links with an address.
func Uplinks() []string {
	var routed, addressed []string
	_ = withHandle(func(h *netlink.Handle) error {
		links, err := list(h.LinkList)
		for _, l := range links {
			if have, _ := globalAddresses(h, l); len(have) == 0 || l.Attrs().Flags&net.FlagLoopback != 0 || strings.HasPrefix(l.Attrs().Name, "drover-") {
				continue
			}
			addressed = append(addressed, l.Attrs().Name)
			routes, _ := h.RouteList(l, netlink.FAMILY_ALL) // else it has no default route
			if slices.ContainsFunc(routes, func(r netlink.Route) bool { return r.Dst == nil || r.Dst.IP.IsUnspecified() }) {
				routed = append(routed, l.Attrs().Name)
			}
		}
		return err
	})
	if len(routed) > 0 {
		return routed
	}
	return addressed
}
