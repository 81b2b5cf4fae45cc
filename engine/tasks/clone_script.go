package tasks

import (
	"encoding/binary"
	"fmt"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// Code makes the calls of a list, whose address is its first argument, and stores their results. The task that a clone3
// creates goes on with the list in that call's third argument. An ioctl is repeated while it fails with EBUSY: a fork can
// register its memory only when the filler has closed the userfaultfd that it has inherited. The code uses no stack and no vector register.
var Code = []byte{
	0x48, 0x89, 0xfb, //             mov %rdi, %rbx
	0x48, 0x8b, 0x03, //             1: mov (%rbx), %rax
	0x48, 0x8b, 0x7b, 0x08, //       mov 8(%rbx), %rdi
	0x48, 0x8b, 0x73, 0x10, //       mov 16(%rbx), %rsi
	0x48, 0x8b, 0x53, 0x18, //       mov 24(%rbx), %rdx
	0x4c, 0x8b, 0x53, 0x20, //       mov 32(%rbx), %r10
	0x4c, 0x8b, 0x43, 0x28, //       mov 40(%rbx), %r8
	0x4c, 0x8b, 0x4b, 0x30, //       mov 48(%rbx), %r9
	0x0f, 0x05, //                   syscall
	0x81, 0x3b, 0xb3, 0x01, 0, 0, // cmpl $435, (%rbx)
	0x75, 0x0a, //                   jne 2f
	0x48, 0x85, 0xc0, //             test %rax, %rax
	0x75, 0x05, //                   jne 2f
	0x48, 0x89, 0xd3, //             mov %rdx, %rbx
	0xeb, 0xd1, //                   jmp 1b
	0x83, 0x3b, 0x10, //             2: cmpl $16, (%rbx)
	0x75, 0x06, //                   jne 3f
	0x48, 0x83, 0xf8, 0xf0, //       cmp $-16, %rax
	0x74, 0xc6, //                   je 1b
	0x48, 0x89, 0x43, 0x38, //       3: mov %rax, 56(%rbx)
	0x83, 0x3b, 0x22, //             cmpl $34, (%rbx)
	0x74, 0xbd, //                   je 1b
	0x48, 0x83, 0xc3, 0x40, //       add $64, %rbx
	0xeb, 0xb7, //                   jmp 1b
}

// Park is the call in which a task waits at the end of its list, and until it is released: pause(2), with all signals blocked.
const Park = 34

// A call has its number, six arguments and its result, which is notYet until the call has returned.
const (
	callSize, resultAt = 64, 56
	notYet             = 1 << 63
)

// anything is the expected result of a call that may fail.
const anything = notYet

// Script has the lists of one family, and the data of their calls.
type Script struct {
	// Memory is to be mapped shared at Place.Address, from the start of the file Place.File.
	Memory []byte
	// Pages has the images whose content must follow in that file from PagesAt on, in this order.
	Pages []string
	// Lists has the family's list first, and then one for each task in the order of their creation.
	Lists []*CallList

	place    Place
	ends     map[uint64]*CallList // see ListAt
	spare    [][]call             // of finished lists
	pageSize uint64               // of the Pages so far
}

// PagesAt is the position of Script.Pages in the file. Script.Memory is smaller.
const PagesAt = 1 << 32

// Gate is the position in Script.Memory of a futex word. Forks with seccomp filters wait until it is no longer 0. It must be
// changed only when a tracer has suspended their filters.
const Gate = 0

// Place says where a script runs.
type Place struct {
	Address uint64 // of Script.Memory; Code is in the page below
	// File and Socket are descriptors of the family's process. Each fork sends its pid and its userfaultfd to the socket.
	File, Socket int
	Vdso         []image.Range // the mappings of that process that the kernel provides

	Permitted, Bounding uint64 // its capabilities
	NoHugePages         uint64 // its result of PR_GET_THP_DISABLE

	// These go by the pids of its forks.
	Shared  map[int][]image.Range // the anonymous pages to share, which the process must have; within what is Sharable
	Carried map[int]CarriedSockets
}

// CallList has the calls of one task.
type CallList struct {
	Thread *image.Thread // nil for the family's process
	Fork   *image.Fork   // nil unless the task is the first thread of a fork

	start      uint64   // its position in Script.Memory
	calls      []call   // until finish
	wants      []uint64 // the result of each call
	beforeGate int      // how many calls come before the Gate; all, if it does not wait there
	checked    int
}

type call struct {
	number uint64
	args   [6]uint64
}

// newList begins a list. Fresh memory is slow in a virtual machine, so it reuses that of a finished one.
func (s *Script) newList(t *image.Thread, f *image.Fork) *CallList {
	l := &CallList{Thread: t, Fork: f}
	if n := len(s.spare) - 1; n >= 0 {
		l.calls, s.spare = s.spare[n], s.spare[:n]
	}
	s.Lists = append(s.Lists, l)
	return l
}

// do adds a call that must return 0.
func (l *CallList) do(number uint64, args ...uint64) { l.expect(0, number, args...) }

func (l *CallList) expect(want, number uint64, args ...uint64) {
	c := call{number: number}
	copy(c.args[:], args)
	l.calls, l.wants = append(l.calls, c), append(l.wants, want)
}

// words adds data for a call, and returns its address.
func (s *Script) words(all ...uint64) uint64 {
	at := s.place.Address + uint64(len(s.Memory))
	for _, word := range all {
		s.Memory = binary.LittleEndian.AppendUint64(s.Memory, word)
	}
	return at
}

// bytes is like words. It adds a zero at the end.
func (s *Script) bytes(b []byte) uint64 {
	at := s.words()
	s.Memory = append(append(s.Memory, b...), make([]byte, 8-len(b)%8)...)
	return at
}

// finish ends a list, adds it to the memory, and returns its address.
func (s *Script) finish(l *CallList) uint64 {
	if l.beforeGate == 0 {
		l.beforeGate = len(l.calls)
	}
	l.start = uint64(len(s.Memory))
	for _, c := range l.calls {
		s.words(c.number, c.args[0], c.args[1], c.args[2], c.args[3], c.args[4], c.args[5], notYet)
	}
	s.spare, l.calls = append(s.spare, l.calls[:0]), nil
	end := s.words(Park, 0, 0, 0, 0, 0, 0, notYet)
	s.ends[end], s.ends[end-callSize] = l, l // it may be stopped just after its last result
	return s.place.Address + l.start
}

// Start returns the address of the family's list.
func (s *Script) Start() uint64 { return s.place.Address + s.Lists[0].start }

// ListAt returns the list that ends at an address, or nil. Code keeps the address of its current call in rbx.
func (s *Script) ListAt(address uint64) *CallList { return s.ends[address] }

// Check reads the results that the tasks have stored, and returns how many calls are still to return: before the Gate, or in
// all. word returns the shared memory at a position. A call with an unexpected result is an error.
func (s *Script) Check(word func(at uint64) uint64, beforeGate bool) (left int, err error) {
	for _, l := range s.Lists {
		end := len(l.wants)
		if beforeGate {
			end = l.beforeGate
		}
		for ; l.checked < end; l.checked++ {
			at := l.start + uint64(l.checked)*callSize
			want, result := l.wants[l.checked], word(at+resultAt)
			if result == notYet {
				break
			}
			if want != anything && result != want {
				c := call{number: word(at)}
				for i := range c.args {
					c.args[i] = word(at + 8*uint64(i+1))
				}
				return 0, l.failure(c, int64(want), int64(result))
			}
		}
		left += max(0, end-l.checked)
	}
	return left, nil
}

func (l *CallList) failure(c call, want, result int64) error {
	err := fmt.Errorf("it has returned %d instead of %d", result, want)
	if result < 0 && result > -4096 {
		err = unix.Errno(-result)
	}
	switch {
	case c.number == unix.SYS_CLONE3:
		return fmt.Errorf("create task %d: %w", want, err)
	case l.Thread != nil:
		return fmt.Errorf("task %d: system call %d with the arguments %#x: %w", l.Thread.Tid, c.number, c.args, err)
	}
	return fmt.Errorf("system call %d with the arguments %#x: %w", c.number, c.args, err)
}
