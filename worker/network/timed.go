package network

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// TimedFence is a fence that the kernel closes at a deadline, without any process. From then on it drops what the
// sockets of a cgroup send, and every frame from an address, ARP included. It is plain data, so that another process
// can extend or remove it.
type TimedFence struct {
	Cgroup  string     `json:"cgroup"`
	Address netip.Addr `json:"address,omitzero"`
	NetNS   string     `json:"netns,omitempty"` // the tree's own, or else
	Link    string     `json:"link,omitempty"`  // the host's link that has the address

	Deadline ebpf.MapID     `json:"deadline,omitempty"`
	OnCgroup ebpf.ProgramID `json:"on_cgroup,omitempty"`
	OnLink   ebpf.ProgramID `json:"on_link,omitempty"`
	Clsact   bool           `json:"clsact,omitempty"` // OnLink is a clsact filter, because the kernel lacks tcx
}

// Raise puts the fence up, open until CLOCK_BOOTTIME reaches until. It calls save before anything can outlive this
// process. After an error the caller calls Remove.
func (f *TimedFence) Raise(until time.Duration, save func() error) error {
	m, err := ebpf.NewMap(&ebpf.MapSpec{Name: "drover_lease", Type: ebpf.Array, KeySize: 4, ValueSize: 8, MaxEntries: 1})
	if err != nil {
		return err
	}
	defer m.Close()
	info, err := m.Info()
	if err != nil {
		return err
	}
	f.Deadline, _ = info.ID()
	if err := f.Extend(until); err != nil {
		return err
	}
	f.Clsact = f.Address.IsValid() && !hasTCX()
	for _, h := range f.hooks() {
		if err := h.attach(m, save); err != nil {
			return err
		}
	}
	return nil
}

// Extend moves the deadline. A fence that has gone with its cgroup and its link is not an error.
func (f *TimedFence) Extend(until time.Duration) error {
	m, err := ebpf.NewMapFromID(f.Deadline)
	if err != nil {
		return unlessGone(err)
	}
	defer m.Close()
	return m.Put(uint32(0), uint64(until))
}

// Stands reports whether all programs of a raised fence are still attached. Nothing else keeps a program, so one that
// is detached, or whose link was removed, no longer exists. A clsact filter must also still run before those of others.
func (f *TimedFence) Stands() bool {
	for _, h := range f.hooks() {
		if !programExists(*h.id) {
			return false
		}
	}
	stands := true
	if f.Clsact {
		_ = f.atLink(func(index int) error { // as above, only a definite answer counts
			first, err := RunsFirst(index, f.OnLink)
			stands = first || err != nil
			return nil
		})
	}
	return stands
}

// Remove takes away what is there of the fence.
func (f *TimedFence) Remove() error {
	var all []error
	for _, h := range f.hooks() {
		prog, err := ebpf.NewProgramFromID(*h.id)
		if err == nil {
			err = h.at(func(target int) error {
				if h.isFilter {
					return detachClsact(target, *h.id)
				}
				return link.RawDetachProgram(link.RawDetachProgramOptions{Target: target, Program: prog, Attach: h.point})
			})
			prog.Close()
		}
		all = append(all, unlessGone(err))
	}
	return errors.Join(all...)
}

func unlessGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errs.KindOf(err) == errs.NotFound {
		return nil
	}
	return err
}

// timedHook is a place where a TimedFence has a program.
type timedHook struct {
	id    *ebpf.ProgramID
	kind  ebpf.ProgramType
	point ebpf.AttachType
	flags uint32
	pass  int32
	match asm.Instructions // jumps to "pass" for a packet that is not the tree's
	at    func(do func(target int) error) error

	isFilter bool // of clsact: point and flags do not apply
}

func (f *TimedFence) hooks() []timedHook {
	const allow = 1 // of a cgroup's program
	all := []timedHook{{&f.OnCgroup, ebpf.CGroupSKB, ebpf.AttachCGroupInetEgress, unix.BPF_F_ALLOW_MULTI, allow, nil, f.atCgroup, false}}
	if f.Address.IsValid() {
		var match asm.Instructions // every frame from its own namespace is the tree's, whatever addresses it has added
		if f.NetNS == "" {
			match = sentFrom(f.Address)
		}
		all = append(all, timedHook{&f.OnLink, ebpf.SchedCLS, ebpf.AttachTCXEgress, unix.BPF_F_BEFORE, nextProgram, match, f.atLink, f.Clsact})
	}
	return all
}

func (f *TimedFence) atCgroup(do func(int) error) error {
	dir, err := os.Open(f.Cgroup)
	if err != nil {
		return err
	}
	defer dir.Close()
	return do(int(dir.Fd()))
}

func (f *TimedFence) atLink(do func(int) error) error {
	name := f.Link
	if f.NetNS != "" {
		name = eth0
	}
	return within(f.NetNS, func() error {
		return withLink(name, func(_ *netlink.Handle, l netlink.Link) error { return do(l.Attrs().Index) })
	})
}

func (h timedHook) attach(deadline *ebpf.Map, save func() error) error {
	code := asm.Instructions{
		asm.Mov.Reg(asm.R6, asm.R1),
		asm.FnKtimeGetBootNs.Call(),
		asm.LoadMapValue(asm.R1, deadline.FD(), 0),
		asm.LoadMem(asm.R1, asm.R1, 0, asm.DWord),
		asm.JLT.Reg(asm.R0, asm.R1, "pass"),
	}
	code = append(append(code, h.match...),
		asm.Mov.Imm(asm.R0, dropFrame), asm.Return(), // for a cgroup, a drop by congestion, which fails no call of the tree
		asm.Mov.Imm(asm.R0, h.pass).WithSymbol("pass"), asm.Return())
	prog, err := ebpf.NewProgram(&ebpf.ProgramSpec{Name: "drover_lease", Type: h.kind, AttachType: h.point, Instructions: code})
	if err != nil {
		return err
	}
	defer prog.Close()
	if *h.id, err = idOf(prog); err != nil {
		return err
	}
	if err := save(); err != nil {
		return err
	}
	return h.at(func(target int) error {
		if h.isFilter {
			return AttachClsact(target, *h.id, forLease, prog)
		}
		opts := link.RawAttachProgramOptions{Target: target, Program: prog, Attach: h.point, Flags: h.flags}
		if h.flags == unix.BPF_F_BEFORE { // the library takes that only as an anchor
			opts.Flags, opts.Anchor = 0, link.Head()
		}
		return link.RawAttachProgram(opts)
	})
}

// sentFrom returns code that jumps to "pass" unless the frame in R6 is an IP packet or an ARP message from addr.
func sentFrom(addr netip.Addr) asm.Instructions {
	const protocolAt = 16 // in struct __sk_buff
	sourceAt := map[uint16]int32{unix.ETH_P_IP: 26, unix.ETH_P_ARP: 28}
	if addr.Is6() {
		sourceAt = map[uint16]int32{unix.ETH_P_IPV6: 22}
	}
	code := asm.Instructions{asm.LoadMem(asm.R0, asm.R6, protocolAt, asm.Word), asm.HostTo(asm.BE, asm.R0, asm.Half)}
	for protocol, at := range sourceAt {
		code = append(code, asm.Mov.Imm(asm.R2, at), asm.JEq.Imm(asm.R0, int32(protocol), "load"))
	}
	want := addr.AsSlice()
	code = append(code,
		asm.Ja.Label("pass"),
		asm.Mov.Reg(asm.R1, asm.R6).WithSymbol("load"),
		asm.Mov.Reg(asm.R3, asm.RFP),
		asm.Add.Imm(asm.R3, -16),
		asm.Mov.Imm(asm.R4, int32(len(want))),
		asm.FnSkbLoadBytes.Call())
	for i := 0; i < len(want); i += 4 {
		code = append(code,
			asm.LoadMem(asm.R0, asm.RFP, int16(i-16), asm.Word),
			asm.JNE.Imm32(asm.R0, int32(binary.NativeEndian.Uint32(want[i:])), "pass"))
	}
	return code
}
