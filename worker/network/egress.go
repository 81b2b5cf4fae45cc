package network

import (
	"errors"
	"io"
	"io/fs"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/oldkernel"
)

// What a program on a link returns. tcx and clsact use the same numbers.
const nextProgram, dropFrame = -1, 2

// The purposes of clsact filters.
const forLease, forMute = "lease", "mute"

// HasTCX reports whether the kernel attaches programs to links by tcx (Linux 6.6). Otherwise they become clsact filters.
func HasTCX() bool { return hasTCX() }

var hasTCX = func() bool { // tests replace it
	if oldkernel.Lacks(6, 6) {
		return false
	}
	const loopback = 1
	_, err := link.QueryPrograms(link.QueryOptions{Target: loopback, Attach: ebpf.AttachTCXEgress})
	return !errors.Is(err, unix.EINVAL)
}

func idOf(prog *ebpf.Program) (ebpf.ProgramID, error) {
	info, err := prog.Info()
	if err != nil {
		return 0, err
	}
	id, _ := info.ID()
	return id, nil
}

func programExists(id ebpf.ProgramID) bool {
	prog, err := ebpf.NewProgramFromID(id)
	if err == nil {
		prog.Close()
	}
	return !errors.Is(err, fs.ErrNotExist)
}

// attachMute runs prog first on the frames that leave a link, until the result is closed or this process ends.
func attachMute(index int, prog *ebpf.Program) (io.Closer, error) {
	if hasTCX() {
		return link.AttachTCX(link.TCXOptions{Interface: index, Program: prog, Attach: ebpf.AttachTCXEgress, Anchor: link.Head()})
	}
	id, err := idOf(prog)
	if err != nil {
		return nil, err
	}
	// A filter outlives its process. It therefore only jumps to prog through a table, which the kernel empties when the
	// table's last descriptor is closed.
	table, err := ebpf.NewMap(&ebpf.MapSpec{Name: "drover_mute", Type: ebpf.ProgramArray, KeySize: 4, ValueSize: 4, MaxEntries: 1})
	if err != nil {
		return nil, err
	}
	jump, err := ebpf.NewProgram(&ebpf.ProgramSpec{Name: "drover_mute", Type: ebpf.SchedCLS, Instructions: asm.Instructions{
		asm.LoadMapPtr(asm.R2, table.FD()),
		asm.Mov.Imm(asm.R3, 0),
		asm.FnTailCall.Call(),
		asm.Mov.Imm(asm.R0, nextProgram),
		asm.Return(),
	}})
	if err == nil {
		defer jump.Close()
		err = table.Put(uint32(0), prog)
	}
	if err == nil {
		err = AttachClsact(index, id, forMute, jump)
	}
	if err != nil {
		return nil, errors.Join(err, table.Close())
	}
	return muteFilter{index, id, table}, nil
}

// muteFilter is a clsact filter that jumps to the program id.
type muteFilter struct {
	link  int
	id    ebpf.ProgramID
	table *ebpf.Map
}

func (m muteFilter) Close() error { return errors.Join(detachClsact(m.link, m.id), m.table.Close()) }

// RemoveEndedMutes removes the clsact filters that Mute has left in processes that were killed. They drop nothing.
func RemoveEndedMutes() error {
	if hasTCX() {
		return nil
	}
	found, err := FindClsact(forMute)
	for index, ids := range found {
		for _, id := range ids {
			if !programExists(id) {
				err = errors.Join(err, detachClsact(index, id))
			}
		}
	}
	return errs.Wrap(err, "remove the tc filters of an earlier worker")
}
