package api

import (
	"net/netip"
	"strconv"
	"strings"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/errs"
)

// DrillRequest asks for a drill: restore a workload from a restore point in isolation, probe it, and remove it.
type DrillRequest struct {
	Dir    string  `json:"dir"`              // Point.Dir
	Probes []Probe `json:"probes,omitempty"` // none probes the TCP ports on which the copy listens
	// Within is the time limit for all probes to pass; 0 is 30 s.
	Within time.Duration  `json:"within_ns,omitempty"`
	Key    keyring.Secret `json:"key,omitempty"` // decrypts the point; see Protection
	// Trial asks only for a trial of the host's newest point. Dir, Probes and Within do not count then.
	Trial bool `json:"trial,omitempty"`
	// ThenRehearsed says that a rehearsal on the same point follows a drill that passes.
	ThenRehearsed bool `json:"then_rehearsed,omitempty"`
	// Held are the addresses that a host holds for members of the set that are not in this drill. The copy may listen at them.
	// They count only in a SetDrill.
	Held []netip.Addr `json:"held,omitempty"`
}

// Probe finds out whether a workload works. Exactly one of its fields is set.
type Probe struct {
	// Command is run in the tree's namespaces; it passes if it exits with 0.
	Command []string `json:"command,omitempty"`
	// TCP is an address that must take connections: "6379" on the tree's own address, or "127.0.0.1:6379".
	TCP string `json:"tcp,omitempty"`
	// HTTP is an address and a path, as in "8080/health", that must answer with a status below 400.
	HTTP string `json:"http,omitempty"`
}

// ProbeRequest asks to probe a running workload.
type ProbeRequest struct {
	Probes []Probe `json:"probes"`
	// Within is the time limit for all probes to pass; 0 is 30 s.
	Within time.Duration `json:"within_ns,omitempty"`
}

// ProbeReport holds the probes' results. A failed probe sets Error instead of failing the call.
type ProbeReport struct {
	Probes []ProbeResult `json:"probes,omitempty"`
	Error  string        `json:"error,omitempty"`
	Next   string        `json:"next,omitempty"` // how to fix it
}

// Check validates the probe.
func (p Probe) Check() error {
	set := 0
	for _, is := range []bool{len(p.Command) > 0, p.TCP != "", p.HTTP != ""} {
		if is {
			set++
		}
	}
	if set != 1 || len(p.Command) > 0 && p.Command[0] == "" {
		return errs.New(errs.Invalid, "a probe is a command, a TCP address or an HTTP address").
			WithNext("--tcp 6379, --http 8080/health or --command 'redis-cli ping'")
	}
	at, _, _ := strings.Cut(p.TCP+p.HTTP, "/")
	if len(p.Command) == 0 && !connectable(at) {
		return errs.New(errs.Invalid, "%q has neither a port nor an IP address with a port", p.TCP+p.HTTP).
			WithNext("8080 or 127.0.0.1:8080; with a path, 8080/health")
	}
	return nil
}

// connectable reports whether at is a port, or an IP address with a port. Names are rejected, because the host would
// resolve them outside the drill.
func connectable(at string) bool {
	if strings.Contains(at, ":") {
		to, err := netip.ParseAddrPort(at)
		return err == nil && to.Port() > 0
	}
	port, err := strconv.ParseUint(at, 10, 16)
	return err == nil && port > 0
}

func (p Probe) String() string {
	switch {
	case p.TCP != "":
		return "tcp " + p.TCP
	case p.HTTP != "":
		return "http " + p.HTTP
	}
	return strings.Join(p.Command, " ")
}

// DrillReport is the result of a drill. A failed drill sets Error instead of failing the call.
type DrillReport struct {
	Workload string    `json:"workload"`
	Host     string    `json:"host,omitempty"`
	Began    time.Time `json:"began,omitzero"`
	Point    time.Time `json:"point,omitzero"` // the instant that it was restored to
	// Age is the restore point's age, which is how much work a recovery would have lost.
	Age time.Duration `json:"age_ns,omitempty"`
	// Restored is the time until the tree ran, and Answered the time until the last probe passed. Each is 0 if that
	// never happened.
	Restored time.Duration `json:"restored_ns,omitempty"`
	Answered time.Duration `json:"answered_ns,omitempty"`
	Probes   []ProbeResult `json:"probes,omitempty"`
	Error    string        `json:"error,omitempty"` // what would have failed
	Next     string        `json:"next,omitempty"`  // how to fix it
	// FilesOnly says that the point has no processes, and was only read. Error then says why, and nothing has failed.
	FilesOnly bool `json:"files_only,omitempty"`
	// Start is the rehearsal of its next start, or nil if the drill has ended before. The leader sets it.
	Start *Rehearsal `json:"next_start,omitempty"`
}

// ProbeResult is the result of one probe.
type ProbeResult struct {
	Probe  Probe         `json:"probe"`
	Passed bool          `json:"passed"`
	After  time.Duration `json:"after_ns,omitempty"` // since the drill began
	Said   string        `json:"said,omitempty"`     // the end of its output, or why it failed
}
