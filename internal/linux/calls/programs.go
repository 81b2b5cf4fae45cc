package calls

import (
	"encoding/binary"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"

	"drover/internal/linux/kerneltypes"
)

// The BPF programs build a thread's record on their stack, at these offsets from its start. The name of the restart
// block's function and a newline follow it in the output.
const (
	atCancelled = 8 * iota // when its timer was cancelled
	atExpires
	atJiffies // at that moment; 0 if the timer counts nanoseconds
	atThread
	atBlock

	timeoutSize = atThread // the part that is noted at the cancellation
	blockSize   = 96       // larger than struct restart_block
	recordSize  = atBlock + blockSize

	onStack = -recordSize
	key     = onStack - 8
	scratch = key - 8
)

// Bits of task_struct.jobctl (include/linux/sched/jobctl.h).
const trapStop, trapFreeze = 1 << 19, 1 << 23

// assembler writes programs for the running kernel.
type assembler struct {
	*kerneltypes.Types
	timeouts *ebpf.Map // by the address of a task_struct
}

func (a assembler) read(from asm.Register, structure, field string) asm.Instructions {
	return a.Read(from, structure, field, scratch)
}

// put stores R0 in the record.
func put(at int16) asm.Instruction { return asm.StoreMem(asm.RFP, onStack+at, asm.R0, asm.DWord) }

// point makes a register point into the stack.
func point(r asm.Register, at int32) asm.Instructions {
	return asm.Instructions{asm.Mov.Reg(r, asm.RFP), asm.Add.Imm(r, at)}
}

func (a assembler) mapAndKey(task asm.Register) asm.Instructions {
	return append(point(asm.R2, key), asm.StoreMem(asm.RFP, key, task, asm.DWord), asm.LoadMapPtr(asm.R1, a.timeouts.FD()))
}

var end = asm.Instructions{asm.Mov.Imm(asm.R0, 0).WithSymbol("end"), asm.Return()}

// noteTimeout returns a BPF program that runs when a timer of the given kind is cancelled, and records the timer's
// expiry if the current thread is being stopped or frozen. A thread that sleeps with a timeout cancels its timer when
// it wakes. Such a timer is recognized by the pointer to the thread that follows it, in a struct hrtimer_sleeper or
// process_timer.
func (a assembler) noteTimeout(kind, expires string) asm.Instructions {
	const timer, task = asm.R6, asm.R7
	jiffies := asm.Mov.Imm(asm.R0, 0)
	if kind == "timer_list" {
		jiffies = asm.FnJiffies64.Call()
	}
	return slices.Concat(
		asm.Instructions{asm.LoadMem(timer, asm.R1, 0, asm.DWord), asm.FnGetCurrentTask.Call(), asm.Mov.Reg(task, asm.R0)},
		a.read(task, "task_struct", "jobctl"), asm.Instructions{asm.And.Imm(asm.R0, trapStop|trapFreeze), asm.JEq.Imm(asm.R0, 0, "end")},
		kerneltypes.Load(timer, a.Size(kind), asm.DWord, scratch), asm.Instructions{asm.JNE.Reg(asm.R0, task, "end")},
		a.read(timer, kind, expires), asm.Instructions{put(atExpires), jiffies, put(atJiffies), asm.FnKtimeGetNs.Call(), put(atCancelled)},
		a.mapAndKey(task), point(asm.R3, onStack), asm.Instructions{asm.Mov.Imm(asm.R4, 0), asm.FnMapUpdateElem.Call()},
		end)
}

// listStopped returns an iterator over tasks that writes the record of those that are traced or frozen.
func (a assembler) listStopped() asm.Instructions {
	const out, task, level = asm.R6, asm.R7, asm.R8
	block := a.Offset("task_struct", "restart_block")
	format := int32(binary.NativeEndian.Uint32([]byte("%ps\n")))
	return slices.Concat(
		asm.Instructions{
			asm.LoadMem(task, asm.R1, 8, asm.DWord), asm.JEq.Imm(task, 0, "end"),
			asm.LoadMem(out, asm.R1, 0, asm.DWord), asm.LoadMem(out, out, 0, asm.DWord),
			asm.LoadMem(asm.R0, task, int16(a.Offset("task_struct", "jobctl")), asm.DWord), asm.And.Imm(asm.R0, trapFreeze),
			asm.LoadMem(asm.R1, task, int16(a.Offset("task_struct", "ptrace")), asm.Word), asm.Or.Reg(asm.R0, asm.R1),
			asm.JEq.Imm(asm.R0, 0, "end"),
			asm.FnGetCurrentTask.Call(), // the reading task: thread ids are reported in its pid namespace
		},
		a.read(asm.R0, "task_struct", "thread_pid"), a.read(asm.R0, "pid", "level"),
		asm.Instructions{asm.Mov.Reg(level, asm.R0), asm.Mul.Imm(level, a.Size("upid"))},
		a.read(task, "task_struct", "thread_pid"), asm.Instructions{asm.Add.Reg(asm.R0, level)},
		kerneltypes.Load(asm.R0, a.Offset("pid", "numbers")+a.Offset("upid", "nr"), asm.Word, scratch), asm.Instructions{put(atThread)},

		kerneltypes.Copy(task, block, blockSize, onStack+atBlock),
		asm.Instructions{asm.Mov.Imm(asm.R0, 0), put(atCancelled), put(atExpires), put(atJiffies)},
		a.mapAndKey(task), asm.Instructions{asm.FnMapLookupElem.Call(), asm.JEq.Imm(asm.R0, 0, "write")},
		kerneltypes.Copy(asm.R0, 0, timeoutSize, onStack),
		asm.Instructions{asm.Mov.Reg(asm.R1, out).WithSymbol("write")}, point(asm.R2, onStack), asm.Instructions{asm.Mov.Imm(asm.R3, recordSize), asm.FnSeqWrite.Call()},

		asm.Instructions{asm.Mov.Imm(asm.R0, format), asm.StoreMem(asm.RFP, scratch, asm.R0, asm.DWord)},
		point(asm.R2, scratch), point(asm.R4, onStack+atBlock+a.Offset("restart_block", "fn")),
		asm.Instructions{asm.Mov.Reg(asm.R1, out), asm.Mov.Imm(asm.R3, 5), asm.Mov.Imm(asm.R5, 8), asm.FnSeqPrintf.Call()},
		end)
}
