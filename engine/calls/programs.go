package calls

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
)

// The BPF programs build a thread's record on their stack, at these offsets from its start. The name of the restart
// block's function and a newline follow it in the output.
const (
	atCancelled = 8 * iota // when its timer was cancelled
	atExpires
	atJiffies // at that moment; 0 if the timer counts nanoseconds
	atEnded   // when its call was interrupted
	atNumber
	atFirst
	atResult
	atBehind
	atStack
	atThread
	atBlock

	timeoutSize = atEnded            // the part that is noted at the cancellation
	endedSize   = atThread - atEnded // the part that is noted at the end of the call
	blockSize   = 96                 // larger than struct restart_block
	recordSize  = atBlock + blockSize

	onStack = -recordSize
	key     = onStack - 8
	scratch = key - 8
)

// Bits of task_struct.jobctl (include/linux/sched/jobctl.h).
const trapStop, trapFreeze = 1 << 19, 1 << 23

// assembler writes programs for the running kernel.
type assembler struct {
	*bpf.KernelTypes
	timeouts, ended *ebpf.Map // by the address of a task_struct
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

func mapAndKey(m *ebpf.Map, task asm.Register) asm.Instructions {
	return append(point(asm.R2, key), asm.StoreMem(asm.RFP, key, task, asm.DWord), asm.LoadMapPtr(asm.R1, m.FD()))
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
		bpf.Load(timer, a.Size(kind), asm.DWord, scratch), asm.Instructions{asm.JNE.Reg(asm.R0, task, "end")},
		a.read(timer, kind, expires), asm.Instructions{put(atExpires), jiffies, put(atJiffies), asm.FnKtimeGetNs.Call(), put(atCancelled)},
		mapAndKey(a.timeouts, task), point(asm.R3, onStack), asm.Instructions{asm.Mov.Imm(asm.R4, 0), asm.FnMapUpdateElem.Call()},
		end)
}

// noteCall returns a BPF program for arm64 that runs at the end of every system call. It records the call if it was
// interrupted and the current thread is being stopped or frozen.
func (a assembler) noteCall() asm.Instructions {
	const registers, task, result = asm.R6, asm.R7, asm.R8
	const number = 8 * 8 // x8 in the array of registers
	return slices.Concat(
		asm.Instructions{
			asm.LoadMem(registers, asm.R1, 0, asm.DWord), asm.LoadMem(result, asm.R1, 8, asm.DWord),
			asm.JEq.Imm(result, -int32(unix.EINTR), "interrupted"),
			asm.JSGT.Imm(result, restartSys, "end"), asm.JSLT.Imm(result, restartBlock, "end"),
			asm.FnGetCurrentTask.Call().WithSymbol("interrupted"), asm.Mov.Reg(task, asm.R0),
		},
		a.read(task, "task_struct", "jobctl"), asm.Instructions{asm.And.Imm(asm.R0, trapStop|trapFreeze), asm.JEq.Imm(asm.R0, 0, "end")},
		// rt_sigreturn forgets its number. Its result is the x0 of the code that the handler has interrupted.
		a.read(registers, "pt_regs", "syscallno"), asm.Instructions{asm.JEq.Imm32(asm.R0, -1, "end")},
		bpf.Load(registers, a.Offset("pt_regs", "regs")+number, asm.DWord, scratch), asm.Instructions{put(atNumber)},
		a.read(registers, "pt_regs", "orig_x0"), asm.Instructions{put(atFirst)},
		a.read(registers, "pt_regs", "pc"), asm.Instructions{put(atBehind)},
		a.read(registers, "pt_regs", "sp"), asm.Instructions{put(atStack)},
		asm.Instructions{asm.Mov.Reg(asm.R0, result), put(atResult), asm.FnKtimeGetNs.Call(), put(atEnded)},
		mapAndKey(a.ended, task), point(asm.R3, onStack+atEnded), asm.Instructions{asm.Mov.Imm(asm.R4, 0), asm.FnMapUpdateElem.Call()},
		end)
}

// copyNoted fills a part of the record with a task's entry in a map, or with zeros. The map may be nil.
func copyNoted(m *ebpf.Map, task asm.Register, at, size int16) asm.Instructions {
	zeros := asm.Instructions{asm.Mov.Imm(asm.R0, 0)}
	for i := at; i < at+size; i += 8 {
		zeros = append(zeros, put(i))
	}
	if m == nil {
		return zeros
	}
	done := fmt.Sprint("copied", at)
	return slices.Concat(
		zeros, mapAndKey(m, task), asm.Instructions{asm.FnMapLookupElem.Call(), asm.JEq.Imm(asm.R0, 0, done)},
		bpf.Copy(asm.R0, 0, int32(size), onStack+at), asm.Instructions{asm.Mov.Imm(asm.R0, 0).WithSymbol(done)})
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
		bpf.Load(asm.R0, a.Offset("pid", "numbers")+a.Offset("upid", "nr"), asm.Word, scratch), asm.Instructions{put(atThread)},

		bpf.Copy(task, block, blockSize, onStack+atBlock),
		copyNoted(a.timeouts, task, atCancelled, timeoutSize), copyNoted(a.ended, task, atEnded, endedSize),
		asm.Instructions{asm.Mov.Reg(asm.R1, out)}, point(asm.R2, onStack), asm.Instructions{asm.Mov.Imm(asm.R3, recordSize), asm.FnSeqWrite.Call()},

		asm.Instructions{asm.Mov.Imm(asm.R0, format), asm.StoreMem(asm.RFP, scratch, asm.R0, asm.DWord)},
		point(asm.R2, scratch), point(asm.R4, onStack+atBlock+a.Offset("restart_block", "fn")),
		asm.Instructions{asm.Mov.Reg(asm.R1, out), asm.Mov.Imm(asm.R3, 5), asm.Mov.Imm(asm.R5, 8), asm.FnSeqPrintf.Call()},
		end)
}
