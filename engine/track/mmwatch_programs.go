package track

import (
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"

	"drover/engine/image"
	"drover/internal/linux/bpf"
)

// mmWatchMaps are what the programs share with this process.
type mmWatchMaps struct {
	watched *ebpf.Map // counters, by mm
	windows *ebpf.Map // by mm, while Clear runs: the number of that call, in the upper 32 bits
	events  *ebpf.Map // a set of event
}

// counters count what happens to an address space.
type counters struct {
	Noted  uint64 // events in the set so far
	Lost   uint64 // events that found no room
	Clears uint64 // entries to and returns from writes to clear_refs
}

const atNoted, atLost, atClears = 0, 8, 16

// event is a range of an address space. If Thread is not 0, it only says that this thread, in that window, is writing to
// a small page that was protected.
type event struct{ MM, Start, Length, Thread uint64 }

// The programs build an event on their stack.
const (
	atMM = -32 + 8*iota
	atStart
	atLength
	atThread

	scratch = atMM - 8
)

const (
	vmSoftDirty = 0x08000000           // VM_SOFTDIRTY: all of the mapping counts as soft-dirty
	hugeBytes   = 512 * image.PageSize // the most that one fault maps
)

// Registers that survive calls.
const (
	args    = asm.R6
	counter = asm.R7
	first   = asm.R8
	second  = asm.R9
)

// assembler writes programs for the running kernel.
type assembler struct {
	*bpf.KernelTypes
	mmWatchMaps
}

// hook is a program, and the kernel function at which it runs.
type hook struct {
	function string
	when     ebpf.AttachType
	code     asm.Instructions
}

// hooks returns all programs. A change is noted after it has happened, so whoever takes the event finds it in memory.
func (a assembler) hooks() []hook {
	return []hook{
		{"handle_mm_fault", ebpf.AttachTraceFExit, a.noteFault()},
		{"do_wp_page", ebpf.AttachTraceFEntry, a.markSmallWrite()},
		{"clear_refs_write", ebpf.AttachTraceFEntry, a.countClear()},
		{"clear_refs_write", ebpf.AttachTraceFExit, a.countClear()},
		{"mprotect_fixup", ebpf.AttachTraceFExit, a.noteProtection()},
		{"move_page_tables", ebpf.AttachTraceFExit, a.noteMove()},
	}
}

// argument loads the traced function's argument n into a register.
func argument(into asm.Register, n int16) asm.Instructions {
	return asm.Instructions{asm.LoadMem(into, args, 8*n, asm.DWord)}
}

// follow replaces the pointer in R0 by a field of the struct that it points to.
func (a assembler) follow(structure, field string) asm.Instructions {
	return a.Read(asm.R0, structure, field, scratch)
}

func put(at int16) asm.Instructions {
	return asm.Instructions{asm.StoreMem(asm.RFP, at, asm.R0, asm.DWord)}
}

func set(at int16, value int32) asm.Instructions {
	return append(asm.Instructions{asm.Mov.Imm(asm.R0, value)}, put(at)...)
}

// call calls a helper with a map, and the event as its key. The event begins with the mm.
func call(helper asm.BuiltinFunc, m *ebpf.Map) asm.Instructions {
	return asm.Instructions{asm.LoadMapPtr(asm.R1, m.FD()), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, atMM), helper.Call()}
}

func label(name string) asm.Instructions {
	return asm.Instructions{asm.Mov.Imm(asm.R0, 0).WithSymbol(name)}
}

// program returns a program that runs body if the address space that mm loads into R0 is watched.
func (a assembler) program(mm asm.Instructions, body ...asm.Instructions) asm.Instructions {
	return slices.Concat(
		asm.Instructions{asm.Mov.Reg(args, asm.R1)}, mm, put(atMM),
		call(asm.FnMapLookupElem, a.watched),
		asm.Instructions{asm.JEq.Imm(asm.R0, 0, "end"), asm.Mov.Reg(counter, asm.R0)},
		slices.Concat(body...),
		label("end"), asm.Instructions{asm.Return()})
}

func countEvent(at int32) asm.Instructions {
	return asm.Instructions{asm.Add.Imm(counter, at), asm.Mov.Imm(asm.R1, 1), asm.StoreXAdd(counter, asm.R1, asm.DWord)}
}

// insert adds the event to the set, unless it is there, or else counts it as lost.
func (a assembler) insert() asm.Instructions {
	return slices.Concat(
		call(asm.FnMapLookupElem, a.events),
		asm.Instructions{
			asm.JNE.Imm(asm.R0, 0, "end"),
			asm.Mov.Reg(asm.R3, asm.RFP), asm.Add.Imm(asm.R3, atThread), asm.Mov.Imm(asm.R4, int32(ebpf.UpdateAny)), // any value will do
		},
		call(asm.FnMapUpdateElem, a.events),
		asm.Instructions{asm.JNE.Imm32(asm.R0, 0, "lost")},
		countEvent(atNoted), asm.Instructions{asm.Ja.Label("end")},
		label("lost"), countEvent(atLost))
}

// aligned sets the event to the size bytes around the address in a register.
func aligned(address asm.Register, size int32) asm.Instructions {
	return slices.Concat(asm.Instructions{asm.Mov.Reg(asm.R0, address), asm.And.Imm(asm.R0, -size)}, put(atStart), set(atLength, size))
}

// inWindow sets the event's Thread if Clear is running, and otherwise jumps.
func (a assembler) inWindow(otherwise string) asm.Instructions {
	return slices.Concat(
		call(asm.FnMapLookupElem, a.windows),
		asm.Instructions{
			asm.JEq.Imm(asm.R0, 0, otherwise), asm.LoadMem(second, asm.R0, 0, asm.DWord),
			asm.FnGetCurrentPidTgid.Call(), asm.Mov.Reg32(asm.R0, asm.R0), asm.Or.Reg(asm.R0, second),
		},
		put(atThread))
}

// markSmallWrite runs when do_wp_page(vmf) begins, which makes exactly one small page writable. It leaves a mark for
// noteFault. A mark that is lost or drained early only widens the event.
func (a assembler) markSmallWrite() asm.Instructions {
	return a.program(
		slices.Concat(argument(asm.R0, 0), a.follow("vm_fault", "vma"), a.follow("vm_area_struct", "vm_mm")),
		a.inWindow("end"),
		argument(asm.R0, 0), a.follow("vm_fault", "address"), aligned(asm.R0, image.PageSize),
		a.insert())
}

// noteFault runs when handle_mm_fault(vma, address, ...) returns, which is before it gives up the lock that clear_refs
// needs. It notes faults while Clear runs, and faults in a mapping that is soft-dirty as a whole. Unless the fault is
// known to concern one small page, it notes all that a fault can map.
func (a assembler) noteFault() asm.Instructions {
	return a.program(
		slices.Concat(argument(asm.R0, 0), a.follow("vm_area_struct", "vm_mm")),
		argument(first, 1),
		a.inWindow("outside"),
		aligned(first, image.PageSize), call(asm.FnMapDeleteElem, a.events),
		asm.Instructions{asm.JEq.Imm32(asm.R0, 0, "note"), asm.Ja.Label("wide")},
		label("outside"), argument(asm.R0, 0), a.follow("vm_area_struct", "vm_flags"),
		asm.Instructions{asm.And.Imm(asm.R0, vmSoftDirty), asm.JEq.Imm(asm.R0, 0, "end")},
		label("wide"), aligned(first, hugeBytes),
		label("note"), set(atThread, 0), a.insert())
}

// countClear counts a write to clear_refs(file, ...) for the address space of the task that the file belongs to.
func (a assembler) countClear() asm.Instructions {
	return a.program(
		slices.Concat(
			argument(asm.R0, 0), a.follow("file", "f_inode"),
			bpf.Load(asm.R0, a.Offset("proc_inode", "pid")-a.Offset("proc_inode", "vfs_inode"), asm.DWord, scratch),
			bpf.Load(asm.R0, a.Offset("pid", "tasks"), asm.DWord, scratch), // the first is PIDTYPE_PID
			bpf.Load(asm.R0, a.Offset("task_struct", "mm")-a.Offset("task_struct", "pid_links"), asm.DWord, scratch)),
		countEvent(atClears))
}

func (a assembler) currentMM() asm.Instructions {
	return append(asm.Instructions{asm.FnGetCurrentTask.Call()}, a.follow("task_struct", "mm")...)
}

// noteProtection notes the part of a mapping whose protection mprotect has changed.
func (a assembler) noteProtection() asm.Instructions {
	return a.program(a.currentMM(),
		argument(asm.R0, a.Parameter("mprotect_fixup", "start")), put(atStart),
		argument(first, a.Parameter("mprotect_fixup", "end")), asm.Instructions{asm.Sub.Reg(first, asm.R0), asm.Mov.Reg(asm.R0, first)}, put(atLength),
		set(atThread, 0), a.insert())
}

// noteMove notes where mremap has put pages. Since Linux 6.15 the function has other parameters.
func (a assembler) noteMove() asm.Instructions {
	return a.program(a.currentMM(),
		argument(asm.R0, a.Parameter("move_page_tables", "new_addr")), put(atStart),
		argument(asm.R0, a.Parameter("move_page_tables", "len")), put(atLength),
		set(atThread, 0), a.insert())
}

// identify returns a program that is run with a descriptor of a pagemap and a shift. It returns the address of that
// file's mm_struct, shifted.
func (a assembler) identify() asm.Instructions {
	return slices.Concat(
		asm.Instructions{asm.Mov.Reg(args, asm.R1), asm.FnGetCurrentTask.Call()},
		a.follow("task_struct", "files"), a.follow("files_struct", "fdt"), a.follow("fdtable", "fd"),
		argument(first, 0), asm.Instructions{asm.LSh.Imm(first, 3), asm.Add.Reg(asm.R0, first)},
		bpf.Load(asm.R0, 0, asm.DWord, scratch), a.follow("file", "private_data"),
		argument(first, 1), asm.Instructions{asm.RSh.Reg(asm.R0, first), asm.Return()})
}
