//go:build !arm64

package inject

import "drover/internal/linux/calls"

// LosesRegisters says that a system call or CRIU loses some of a thread's registers on this architecture.
const LosesRegisters = false

func readVectors(tracee) ([]byte, error)       { return nil, nil }
func writeVectors(tracee, []byte) error        { return nil }
func readLost(tracee) (calls.Registers, error) { return calls.Registers{}, nil }

func writeLost(tracee, calls.Registers, bool) error { return ErrMachine }
