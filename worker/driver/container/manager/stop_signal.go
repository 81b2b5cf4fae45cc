package manager

import (
	"cmp"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// StopSignal is the signal that stops a container, as its manager names it: "15", "TERM", "SIGTERM" or "SIGRTMIN+3".
type StopSignal string

// UnmarshalJSON accepts a string, and the number that podman 4 has.
func (s *StopSignal) UnmarshalJSON(text []byte) error {
	*s = StopSignal(strings.Trim(string(text), `"`))
	return nil
}

// Signal returns the signal's number. The default is SIGTERM.
func (s StopSignal) Signal() unix.Signal {
	const rtMin, rtMax = 34, 64 // as in glibc, which the managers follow
	name, base := strings.TrimPrefix(strings.ToUpper(string(s)), "SIG"), 0
	if rest, is := strings.CutPrefix(name, "RTMIN"); is {
		name, base = rest, rtMin
	} else if rest, is := strings.CutPrefix(name, "RTMAX"); is {
		name, base = rest, rtMax
	}
	n, _ := strconv.Atoi(name) // a name is 0
	return cmp.Or(unix.Signal(base+n), unix.SignalNum("SIG"+name), unix.SIGTERM)
}
