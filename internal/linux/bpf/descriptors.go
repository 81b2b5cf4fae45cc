package bpf

import (
	"errors"
	"runtime"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/btf"
	"golang.org/x/sys/unix"
)

// The kernel's iterator of descriptors keeps each file open while it is at it, and may be preempted there. That harms
// a running program, as osfile.DuplicateFrom does. So this program walks a task's table itself.
//
// One run writes the ID of the reading thread, and as many records as one read returns. It starts at the descriptor
// that the map starts has for that ID, or at 0.

const startsMap = "starts"

func startsSpec() *ebpf.MapSpec {
	return &ebpf.MapSpec{Name: "drover_starts", Type: ebpf.Hash, KeySize: 8, ValueSize: 4, MaxEntries: 1024, Flags: unix.BPF_F_NO_PREALLOC}
}

// What the loop's body gets, on the stack of the program. The kernel allows 512 bytes for both stacks together.
const (
	loopOutput = 8 * iota
	loopStart
	loopFiles
	loopCloseOnExec
	loopSize

	loop        = -loopSize
	loopScratch = loop - 8
)

const loopBody = "descriptor"

// function marks the first instruction of a function.
func function(name string, first asm.Instruction) asm.Instruction {
	prototype := &btf.FuncProto{Return: &btf.Int{Name: "long", Size: 8, Encoding: btf.Signed}}
	return btf.WithFuncMetadata(first.WithSymbol(name), &btf.Func{Name: name, Type: prototype, Linkage: btf.StaticFunc})
}

// tableLoop returns the main function, which calls loopBody for each number in the table.
func (l *Layout) tableLoop() asm.Instructions {
	const table = asm.R9
	t := l.types
	writeScratch := asm.Instructions{
		asm.Mov.Reg(asm.R1, output), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, loopScratch), asm.Mov.Imm(asm.R3, 8), asm.FnSeqWrite.Call(),
	}
	return slices.Concat(
		asm.Instructions{
			function("drover_table", asm.Mov.Reg(context, asm.R1)),
			asm.LoadMem(output, context, l.inContext("meta"), asm.DWord),
			asm.LoadMem(output, output, int16(t.Offset("bpf_iter_meta", "seq")), asm.DWord),
			asm.StoreMem(asm.RFP, loop+loopOutput, output, asm.DWord),
			asm.LoadMem(asm.R0, context, l.inContext("task"), asm.DWord),
			asm.JEq.Imm(asm.R0, 0, "done"),
		},
		t.Read(asm.R0, "task_struct", "files", loopScratch),
		t.Read(asm.R0, "files_struct", "fdt", loopScratch),
		asm.Instructions{asm.Mov.Reg(table, asm.R0), asm.FnGetCurrentPidTgid.Call(), asm.StoreMem(asm.RFP, loopScratch, asm.R0, asm.DWord)},
		writeScratch,
		asm.Instructions{
			asm.LoadMapPtr(asm.R1, 0).WithReference(startsMap), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, loopScratch),
			asm.FnMapLookupElem.Call(),
			asm.Mov.Imm(descriptor, 0),
			asm.JEq.Imm(asm.R0, 0, "start"),
			asm.LoadMem(descriptor, asm.R0, 0, asm.Word),
			asm.StoreMem(asm.RFP, loop+loopStart, descriptor, asm.DWord).WithSymbol("start"),
		},
		Copy(table, t.Offset("fdtable", "fd"), 8, loop+loopFiles),
		Copy(table, t.Offset("fdtable", "close_on_exec"), 8, loop+loopCloseOnExec),
		t.Read(table, "fdtable", "max_fds", loopScratch),
		asm.Instructions{
			asm.JLE.Reg(asm.R0, descriptor, "done"),
			asm.Mov.Reg(asm.R1, asm.R0), asm.Sub.Reg(asm.R1, descriptor),
			asm.Instruction{OpCode: asm.LoadImmOp(asm.DWord), Dst: asm.R2, Src: asm.PseudoFunc, Constant: -1}.WithReference(loopBody),
			asm.Mov.Reg(asm.R3, asm.RFP), asm.Add.Imm(asm.R3, loop), asm.Mov.Imm(asm.R4, 0),
			asm.FnLoop.Call(),
			asm.JSGE.Imm32(asm.R0, 0, "done"),
		},
		writeScratch, // the table is too large for a loop, and half a record fails the read
		asm.Instructions{asm.Mov.Imm(asm.R0, 0).WithSymbol("done"), asm.Return()},
	)
}

// descriptorHead returns the start of loopBody, for records of so many words. It is like head.
func (l *Layout) descriptorHead(words int) asm.Instructions {
	element := func(array int16, shift int32) asm.Instructions {
		return asm.Instructions{
			asm.LoadMem(asm.R0, context, array, asm.DWord),
			asm.Mov.Reg(asm.R1, descriptor), asm.RSh.Imm(asm.R1, shift), asm.LSh.Imm(asm.R1, 3), asm.Add.Reg(asm.R0, asm.R1),
		}
	}
	return slices.Concat(
		asm.Instructions{
			function(loopBody, asm.Mov.Reg(context, asm.R2)),
			asm.LoadMem(descriptor, context, loopStart, asm.DWord),
			asm.Add.Reg32(descriptor, asm.R1),
			asm.LoadMem(output, context, loopOutput, asm.DWord),
			asm.LoadMem(asm.R0, output, int16(l.types.Offset("seq_file", "count")), asm.DWord),
			asm.JLT.Imm(asm.R0, int32(readSize-8*words), "fits"),
			asm.Mov.Imm(asm.R0, 1), asm.Return(),
			asm.StoreMem(asm.RFP, buffer+8*wordFD, descriptor, asm.DWord).WithSymbol("fits"),
		},
		element(loopFiles, 0),
		Load(asm.R0, 0, asm.DWord, buffer+8*wordRoot),
		asm.Instructions{asm.JEq.Imm(asm.R0, 0, "end")},
		element(loopCloseOnExec, 6),
		Copy(asm.R0, 0, 8, buffer+8*wordCloseOnExec),
		asm.Instructions{asm.LoadMem(asm.R0, asm.RFP, buffer+8*wordRoot, asm.DWord)},
	)
}

// readTable runs a link's program until it has written all descriptors.
func (r *Reader) readTable(link int, into *chunk, f func(Record)) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	n, err := runOnce(link, into)
	for err == nil && n > 0 {
		if (n-1)%r.words != 0 {
			return unix.E2BIG
		}
		var next uint32
		for record := range slices.Chunk(Record(into[1:n]), r.words) {
			next = uint32(record.FD() + 1)
			f(record)
		}
		if n+r.words < len(into) {
			break
		}
		thread := into[0]
		if err := r.starts.Put(thread, next); err != nil {
			return err
		}
		n, err = runOnce(link, into)
		err = errors.Join(err, r.starts.Delete(thread))
	}
	return err
}

// runOnce returns how many words one run of a link's program has written.
func runOnce(link int, into *chunk) (int, error) {
	fd, err := iterate(link)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	n, err := into.read(fd, 0)
	return n / 8, err
}
