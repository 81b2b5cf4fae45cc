package criu

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

func TestOnlySignalsThatStopCRIUsCodeInterfere(t *testing.T) {
	const segv, cont, term = 1 << (unix.SIGSEGV - 1), 1 << (unix.SIGCONT - 1), 1 << (unix.SIGTERM - 1)
	for _, c := range []struct {
		name, state                string
		own, shared, blocked, want uint64
	}{
		{"a fault", "t", segv, 0, 0, segv},
		{"a SIGCONT", "t", 0, cont | term, 0, cont},
		{"a SIGSEGV that was sent to the process", "t", 0, segv, 0, 0},
		{"blocked signals", "t", segv, cont, segv | cont, 0},
		{"a zombie", "Z", segv, cont, 0, 0},
	} {
		status := fmt.Sprintf("Name:\tx\nState:\t%s\nSigPnd:\t%016x\nShdPnd:\t%016x\nSigBlk:\t%016x\n", c.state, c.own, c.shared, c.blocked)
		if got := interferingSignals(proc.Fields(status)); got != c.want {
			t.Errorf("%s: %#x, want %#x", c.name, got, c.want)
		}
	}
}
