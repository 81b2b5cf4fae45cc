//go:build !amd64 && !arm64

package inject

import "drover/engine/calls"

// Supported reports whether this package works on this architecture.
const Supported = false

const entrySize = 0

type registers struct{}

func (*registers) read(int) error                 { return ErrMachine }
func (*registers) write(int) error                { return ErrMachine }
func (*registers) native() bool                   { return false }
func (*registers) at() uint64                     { return 0 }
func (*registers) freeStack() uint64              { return 0 }
func (*registers) enter(uint64, uint64, []uint64) {}
func (*registers) skip(int) error                 { return ErrMachine }
func (*registers) mayBeInCall() bool              { return false }
func (*registers) call() (nr, first uint64)       { return 0, 0 }
func (*registers) result() int64                  { return 0 }
func (*registers) setCall(int64)                  {}
func (*registers) setFourth(uint64)               {}
func (*registers) lockWords(calls.Plan) []uint64  { return nil }
func (*registers) setResult(int64, uint64)        {}
func (*registers) decide(calls.Thread) calls.Plan { return calls.Plan{} }
func (*thread) reenter(int64) error               { return ErrMachine }

func confirm(int, uint64) error { return ErrMachine }
func indexEntry([]byte) int     { return -1 }

var runnerCode []byte
