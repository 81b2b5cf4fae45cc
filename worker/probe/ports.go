package probe

import (
	"fmt"
	"os"
	"slices"
	"time"

	workerapi "drover/worker/api"
)

const (
	// livesFor is how long a program without a fixed port must run to pass the check.
	livesFor = time.Second
	// someFor is how long a program that listens on only some of its ports must do so to pass the check. Its last tree
	// may have opened the other ports on demand.
	someFor = 5 * time.Second
)

// Ports checks whether a program that is starting listens as its last tree did.
type Ports struct {
	all, fixed []workerapi.Listener
	since      time.Time // since when it has listened on some fixed port, or has run if it has none
}

// NewPorts returns a Ports for a program that had these listeners. Ports in the ephemeral range are not required,
// because the kernel may have chosen them.
func NewPorts(had []workerapi.Listener) *Ports {
	first, last := 32768, 60999
	if text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range"); err == nil {
		_, _ = fmt.Sscan(string(text), &first, &last)
	}
	return &Ports{all: had, fixed: slices.DeleteFunc(slices.Clone(had), func(l workerapi.Listener) bool { return first <= l.Port && l.Port <= last })}
}

// IsFixed reports whether one of the listeners has a port that the kernel cannot have chosen.
func (p *Ports) IsFixed(l workerapi.Listener) bool { return slices.Contains(p.fixed, l) }

// Lacks says why the running program has not passed yet, or returns "". has are the listeners in its network now.
func (p *Ports) Lacks(has []workerapi.Listener, now time.Time) string {
	missing := func(wanted []workerapi.Listener) []workerapi.Listener {
		return slices.DeleteFunc(slices.Clone(wanted), func(w workerapi.Listener) bool {
			return slices.ContainsFunc(has, func(l workerapi.Listener) bool { return l.Port == w.Port && l.IsUDP() == w.IsUDP() })
		})
	}
	closed := missing(p.fixed)
	if p.since.IsZero() || len(closed) > 0 && len(closed) == len(p.fixed) {
		p.since = now
	}
	switch {
	case len(p.fixed) > 0 && (len(closed) == 0 || now.Sub(p.since) >= someFor):
		return ""
	case len(p.fixed) > 0:
		return fmt.Sprintf("it does not listen on %s port %d", closed[0].Proto, closed[0].Port)
	case len(p.all) > 0 && len(missing(p.all)) == 0, now.Sub(p.since) >= livesFor:
		return ""
	}
	return "it has only just started"
}
