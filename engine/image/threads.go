package image

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

// Fields of a core_entry and of its parts (images/core.proto, core-x86.proto, core-aarch64.proto and timer.proto).
const (
	coreX86, x86Registers, registerCall   = 2, 2, 16
	x86Stack                              = 20
	coreARM64, arm64Registers, arm64Stack = 8, 3, 2

	coreProcess, processTimers, processSignals = 3, 7, 10
	coreThread, threadSignals                  = 5, 9

	timersReal, timersPOSIX = 1, 4
)

func coreName(thread int) string { return fmt.Sprintf("core-%d.img", thread) }

// inner returns the message at the end of a path of fields. It is empty if there is none.
func (f fields) inner(path ...protowire.Number) fields {
	for _, num := range path {
		f, _ = f.message(num)
	}
	return f
}

// SystemCall returns the number of the call that a thread of an x86-64 tree was in at the dump, or a negative one.
func SystemCall(dir string, thread int) (call int64, err error) {
	call = -1
	err = eachRecord(dir, coreName(thread), magicCore, func(b []byte) error {
		core, _ := parse(b)
		if nr, has := core.inner(coreX86, x86Registers).one(registerCall); has {
			call = int64(nr)
		}
		return nil
	})
	return call, err
}

// StackPointer returns the stack pointer that a thread had at the dump.
func StackPointer(dir string, thread int) (sp uint64, err error) {
	err = eachRecord(dir, coreName(thread), magicCore, func(b []byte) error {
		core, _ := parse(b)
		sp = max(core.inner(coreX86, x86Registers).number(x86Stack), core.inner(coreARM64, arm64Registers).number(arm64Stack))
		return nil
	})
	return sp, err
}

// AddSignals adds to the images the signals that arrived after CRIU read the queue of a thread or, if shared is set, of
// process pid. pending has the siginfo_t of every signal that is pending now, in order; none was delivered meanwhile.
//
// CRIU reads a process's timers later than its signals, so a timer that expires in between is recorded neither as
// running nor as a signal. A timer that expires after both reads will expire again in the restored tree, so its signal
// is left out.
func AddSignals(dir string, pid, thread int, shared bool, pending [][]byte) error {
	part, queue := protowire.Number(coreThread), protowire.Number(threadSignals)
	if shared {
		part, queue, thread = coreProcess, processSignals, pid
	}
	var timers fields
	if err := eachRecord(dir, coreName(pid), magicCore, func(b []byte) error {
		core, _ := parse(slices.Clone(b))
		timers = core.inner(coreProcess, processTimers)
		return nil
	}); err != nil {
		return err
	}
	var out []byte
	err := eachRecord(dir, coreName(thread), magicCore, func(b []byte) error {
		core, _ := parse(b)
		known := slices.Collect(core.inner(part, queue).strings(1))
		var late []byte
		for _, info := range pending[min(len(known), len(pending)):] {
			if !comesAgain(info, timers) {
				late = withText(late, 1, string(withText(nil, 1, string(info))))
			}
		}
		if late != nil {
			out = withRecord(imageHead(magicCore), extend(b, late, part, queue))
		}
		return nil
	})
	if err != nil || out == nil {
		return err
	}
	return replace(filepath.Join(dir, coreName(thread)), out)
}

// comesAgain reports whether a signal is from a timer that the images describe as running.
func comesAgain(info []byte, timers fields) bool {
	const fromKernel, fromTimer = 0x80, -2 // si_code
	number := func(at int) int32 { return int32(binary.NativeEndian.Uint32(info[at:])) }
	switch signal, code := number(0), number(8); {
	case code == fromKernel && signal == int32(unix.SIGALRM):
		timer := timers.inner(timersReal)
		return timer.number(3)|timer.number(4) != 0
	case code == fromTimer:
		for b := range timers.strings(timersPOSIX) {
			if timer, _ := parse(b); timer.number(1) == uint64(number(16)) {
				return timer.number(9)|timer.number(10) != 0
			}
		}
	}
	return false
}

// extend appends fields to the message at the end of a path, which it creates if needed.
func extend(message, more []byte, path ...protowire.Number) (out []byte) {
	if len(path) == 0 {
		return slices.Concat(message, more)
	}
	var old []byte
	for len(message) > 0 {
		num, _, tag := protowire.ConsumeTag(message)
		_, _, n := protowire.ConsumeField(message)
		if n < 0 {
			break
		}
		if num == path[0] {
			old, _ = protowire.ConsumeBytes(message[tag:n])
		} else {
			out = append(out, message[:n]...)
		}
		message = message[n:]
	}
	return withText(out, path[0], string(extend(old, more, path[1:]...)))
}
