package bpfiter

import (
	"slices"

	"github.com/cilium/ebpf/asm"

	"drover/internal/linux/kerneltypes"
)

// The first words of every Record.
const (
	wordFD = iota
	wordCloseOnExec
	wordRoot
	headWords
)

// The program's stack has a buffer for the record, which is written out whenever it is full, and below that the
// addresses of the objects.
const (
	bufferWords = 40
	buffer      = -8 * bufferWords
	scratch     = buffer - 8
)

// Its registers.
const context, output, descriptor = asm.R6, asm.R7, asm.R8

// assemble returns the iterator's program, and the number of words that it writes for each Record.
func (l *Layout) assemble() (code asm.Instructions, words int) {
	address := func(o *Object) int16 { return int16(scratch - 8 - 8*slices.Index(l.objects, o)) }
	code = append(l.head(), asm.StoreMem(asm.RFP, address(l.objects[0]), asm.R0, asm.DWord))
	words = headWords
	used := int32(headWords)
	for _, o := range l.objects {
		if o.parent != nil {
			code = append(code, asm.LoadMem(asm.R0, asm.RFP, address(o.parent), asm.DWord))
			code = append(code, kerneltypes.Copy(asm.R0, o.pointer, 8, address(o))...)
		}
		var spans []span
		spans, words = o.spans(words)
		for _, s := range spans {
			if used+s.words > bufferWords {
				code, used = append(code, flush(used)...), 0
			}
			code = append(code, asm.LoadMem(asm.R0, asm.RFP, address(o), asm.DWord))
			code = append(code, kerneltypes.Copy(asm.R0, 8*s.first, 8*s.words, int16(buffer+8*used))...) // zeros if it fails
			used += s.words
		}
	}
	return append(append(code, flush(used)...), asm.Mov.Imm(asm.R0, 0).WithSymbol("end"), asm.Return()), words
}

// head returns the start of the program. It fills the first words, and leaves the address of the root in R0.
func (l *Layout) head() asm.Instructions {
	code := asm.Instructions{
		asm.Mov.Reg(context, asm.R1),
		asm.LoadMem(output, context, l.inContext("meta"), asm.DWord),
		asm.LoadMem(output, output, int16(l.types.Offset("bpf_iter_meta", "seq")), asm.DWord),
		asm.Mov.Imm(asm.R0, 0),
		asm.StoreMem(asm.RFP, buffer+8*wordFD, asm.R0, asm.DWord),
		asm.StoreMem(asm.RFP, buffer+8*wordCloseOnExec, asm.R0, asm.DWord),
		asm.LoadMem(asm.R0, context, l.inContext(l.kind.root), asm.DWord),
		asm.JEq.Imm(asm.R0, 0, "end"),
		asm.StoreMem(asm.RFP, buffer+8*wordRoot, asm.R0, asm.DWord),
	}
	if l.kind == Descriptors {
		code = append(code, l.descriptorWords()...)
	}
	return append(code, asm.LoadMem(asm.R0, asm.RFP, buffer+8*wordRoot, asm.DWord))
}

func (l *Layout) inContext(field string) int16 {
	return int16(l.types.Offset("bpf_iter__"+l.kind.iterator, field))
}

// descriptorWords returns instructions that fill the words that only a descriptor has.
func (l *Layout) descriptorWords() asm.Instructions {
	t := l.types
	return slices.Concat(
		asm.Instructions{
			asm.LoadMem(descriptor, context, l.inContext("fd"), asm.Word),
			asm.StoreMem(asm.RFP, buffer+8*wordFD, descriptor, asm.DWord),
			asm.LoadMem(asm.R0, context, l.inContext("task"), asm.DWord),
			asm.JEq.Imm(asm.R0, 0, "end"),
		},
		t.Read(asm.R0, "task_struct", "files", scratch),
		t.Read(asm.R0, "files_struct", "fdt", scratch),
		t.Read(asm.R0, "fdtable", "close_on_exec", scratch),
		asm.Instructions{asm.RSh.Imm(descriptor, 6), asm.LSh.Imm(descriptor, 3), asm.Add.Reg(asm.R0, descriptor)},
		kerneltypes.Copy(asm.R0, 0, 8, buffer+8*wordCloseOnExec),
	)
}

// flush returns instructions that write out the first words of the buffer.
func flush(words int32) asm.Instructions {
	return asm.Instructions{
		asm.Mov.Reg(asm.R1, output), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, buffer), asm.Mov.Imm(asm.R3, 8*words),
		asm.FnSeqWrite.Call(),
	}
}
