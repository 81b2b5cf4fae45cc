package bpf

import (
	"slices"

	"github.com/cilium/ebpf/asm"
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
	bufferWords = headWords + maxWords
	buffer      = -8 * bufferWords
	scratch     = buffer - 8
)

// Its registers.
const context, output, descriptor = asm.R6, asm.R7, asm.R8

// assemble returns the iterator's program, and the number of words that it writes for each Record.
func (l *Layout) assemble() (code asm.Instructions, words int) {
	code, words = l.record()
	if l.kind == Descriptors {
		return slices.Concat(l.tableLoop(), l.descriptorHead(words), code), words
	}
	return append(l.head(), code...), words
}

// record returns the instructions that complete a Record and write it out. R0 has the address of its root.
func (l *Layout) record() (code asm.Instructions, words int) {
	address := func(o *Object) int16 { return int16(scratch - 8 - 8*slices.Index(l.objects, o)) }
	code = asm.Instructions{asm.StoreMem(asm.RFP, address(l.objects[0]), asm.R0, asm.DWord)}
	words = headWords
	used := int32(headWords)
	for _, o := range l.objects {
		if o.parent != nil {
			code = append(code, asm.LoadMem(asm.R0, asm.RFP, address(o.parent), asm.DWord))
			code = append(code, Copy(asm.R0, o.pointer, 8, address(o))...)
		}
		if o.tagged {
			code = append(code, asm.LoadMem(asm.R0, asm.RFP, address(o), asm.DWord), asm.And.Imm(asm.R0, -4), asm.StoreMem(asm.RFP, address(o), asm.R0, asm.DWord))
		}
		var spans []span
		spans, words = o.spans(words)
		for _, s := range spans {
			if used+s.words > bufferWords {
				code, used = append(code, flush(used)...), 0
			}
			code = append(code, asm.LoadMem(asm.R0, asm.RFP, address(o), asm.DWord))
			code = append(code, Copy(asm.R0, 8*s.first, 8*s.words, int16(buffer+8*used))...) // zeros if it fails
			used += s.words
		}
	}
	return append(append(code, flush(used)...), asm.Mov.Imm(asm.R0, 0).WithSymbol("end"), asm.Return()), words
}

// head returns the start of the program. It fills the first words, and leaves the address of the root in R0.
func (l *Layout) head() asm.Instructions {
	return asm.Instructions{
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
}

func (l *Layout) inContext(field string) int16 {
	return int16(l.types.Offset("bpf_iter__"+l.kind.iterator, field))
}

// flush returns instructions that write out the first words of the buffer.
func flush(words int32) asm.Instructions {
	return asm.Instructions{
		asm.Mov.Reg(asm.R1, output), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, buffer), asm.Mov.Imm(asm.R3, 8*words),
		asm.FnSeqWrite.Call(),
	}
}
