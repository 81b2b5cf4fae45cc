//go:build !amd64

package inject

import "drover/internal/linux/calls"

// Supported reports whether this package works on this architecture.
//
// A port to arm64 needs PTRACE_GETREGSET with NT_PRSTATUS and NT_ARM_SYSTEM_CALL, and the instruction `svc #0` from the
// vdso. It must restore the registers unchanged, because that kernel rewinds an interrupted call before the stop.
const Supported = false

const entrySize = 0

type registers struct{}

func (*registers) read(int) error                 { return ErrMachine }
func (*registers) write(int) error                { return ErrMachine }
func (*registers) native() bool                   { return false }
func (*registers) at() uint64                     { return 0 }
func (*registers) freeStack() uint64              { return 0 }
func (*registers) enter(uint64, uint64, []uint64) {}
func (*registers) skip()                          {}
func (*registers) call() (nr, first uint64)       { return 0, 0 }
func (*registers) result() int64                  { return 0 }
func (*registers) setCall(int64)                  {}
func (*registers) setFourth(uint64)               {}
func (*registers) lockWords() []uint64            { return nil }
func (*registers) setResult(int64)                {}
func (*registers) decide(calls.Thread) calls.Plan { return calls.Plan{} }

func indexEntry([]byte) int { return -1 }
