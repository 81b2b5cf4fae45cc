//go:build !arm64

package inject

import "drover/engine/calls"

func readVectors(tracee) ([]byte, error)       { return nil, nil }
func writeVectors(tracee, []byte) error        { return nil }
func readLost(tracee) (calls.Registers, error) { return calls.Registers{}, nil }

func writeLost(tracee, calls.Registers, bool) error { return ErrMachine }
