package api

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Bounds of a drill.
const (
	MaxDrilled = 500 // workloads
	MaxProbes  = 10  // for one workload
	MaxProbe   = 500 // bytes in a probe's definition
	MaxWithin  = time.Hour
)

// Probing says how a drill finds out whether a workload works.
type Probing struct {
	Probes []workerapi.Probe `json:"probes,omitempty"`    // if empty, a drill probes the listening ports
	Within time.Duration     `json:"within_ns,omitempty"` // for all probes to pass; 0 is 30 s
}

// CommandProbe returns the probe that runs a command line: split at spaces, or in a shell if it has other shell syntax.
func CommandProbe(line string) workerapi.Probe {
	words := strings.Fields(line)
	if len(words) > 0 && strings.ContainsAny(line, "|&;<>()$`\\\"'*?[#~=%!{\n") {
		words = []string{"sh", "-c", line}
	}
	return workerapi.Probe{Command: words}
}

// Check validates the settings, independently of any workload.
func (p Probing) Check() error {
	if p.Within < 0 || p.Within > MaxWithin {
		return errs.New(errs.Invalid, "probes can pass within 1s to %s, not within %s", MaxWithin, p.Within)
	}
	if len(p.Probes) > MaxProbes {
		return errs.New(errs.Invalid, "%d probes are too many: at most %d", len(p.Probes), MaxProbes)
	}
	for _, probe := range p.Probes {
		if err := probe.Check(); err != nil {
			return err
		}
		if n := len(probe.String()); n > MaxProbe {
			return errs.New(errs.Invalid, "a probe of %d bytes is too long: at most %d", n, MaxProbe).
				WithNext("put the command into a file of the service's")
		}
	}
	return nil
}

// Same reports whether p and q are equivalent.
func (p Probing) Same(q Probing) bool {
	return p.Within == q.Within && len(p.Probes) == len(q.Probes) &&
		(len(p.Probes) == 0 || reflect.DeepEqual(p.Probes, q.Probes))
}

// DrillRequest describes a drill. Exactly one of Workloads, Host and Groups must be set.
type DrillRequest struct {
	Workloads []string  `json:"workloads,omitempty"`          // these workloads
	Host      string    `json:"host,omitempty" drover:"host"` // all protected workloads of this host
	Groups    []Group   `json:"groups,omitempty"`             // a site's groups, in order, with their own probes
	Point     time.Time `json:"point,omitzero"`               // use the newest point at or before this time; zero for the newest
	To        string    `json:"to,omitempty" drover:"host"`   // a host that keeps the points; "" is any
	Probing             // defaults to the probes of each workload's protection
}

// Check validates the request, independently of any workload.
func (r DrillRequest) Check() error {
	of := 0
	for _, is := range []bool{len(r.Workloads) > 0, r.Host != "", len(r.Groups) > 0} {
		if is {
			of++
		}
	}
	if of != 1 {
		return errs.New(errs.Invalid, "a drill needs exactly one of: services, a host, or a site's groups")
	}
	if len(r.Groups) > 0 && !r.Probing.Same(Probing{}) {
		return errs.New(errs.Invalid, "the groups of a site have probes and limits of their own")
	}
	if err := CheckSite(r.Groups); err != nil {
		return err
	}
	if len(r.Workloads) > MaxDrilled {
		return errs.New(errs.Invalid, "%d services are too many for one drill: at most %d", len(r.Workloads),
			MaxDrilled)
	}
	for i, name := range r.Workloads {
		if err := workload.ValidName("service", name); err != nil {
			return err
		}
		if slices.Contains(r.Workloads[:i], name) {
			return errs.New(errs.Invalid, "service %s is named twice", name)
		}
	}
	return r.Probing.Check()
}

// Drill records a recovery test: each workload was restored in isolation from a restore point, probed and removed.
type Drill struct {
	ID      string        `json:"id"`
	By      string        `json:"by,omitempty"`
	Plan    string        `json:"plan,omitempty"` // the plan that started it
	Began   time.Time     `json:"began"`
	Ended   time.Time     `json:"ended,omitzero"`
	Asked   time.Time     `json:"asked_point,omitzero"` // DrillRequest.Point
	Results []DrillResult `json:"results"`
}

// DrillState is the state of one workload's drill.
type DrillState string

const (
	DrillWaiting     DrillState = "waiting"
	DrillRunning     DrillState = "running"
	DrillPassed      DrillState = "passed"
	DrillFailed      DrillState = "failed"      // the workload could not have been recovered, or would not have worked
	DrillSkipped     DrillState = "skipped"     // not attempted; Error says why
	DrillInterrupted DrillState = "interrupted" // the outcome is unknown
)

// Ended reports whether the state is final.
func (s DrillState) Ended() bool { return s != DrillWaiting && s != DrillRunning }

// DrillResult is the status of one workload's drill.
type DrillResult struct {
	workerapi.DrillReport
	Group string     `json:"group,omitempty"` // of a site
	State DrillState `json:"state"`
	Waits string     `json:"waits,omitempty"` // why it has not begun
	// Promised is the interval of the workload's protection, or 0 if it has none.
	Promised time.Duration `json:"promised_ns,omitempty"`
}

// DrillProgress is a change of one result.
type DrillProgress struct {
	Drill string `json:"drill"` // its ID
	DrillResult
}

// RehearseRequest asks whether workloads would come up at their next start on a host, after a move there.
type RehearseRequest struct {
	Workloads []string `json:"workloads"`
	To        string   `json:"to" drover:"host"`
	Alone     bool     `json:"alone,omitempty"` // leaves the other members of their sets out
}

// StartText says how the rehearsal of a workload's next start has gone, without its log.
func StartText(r workerapi.Rehearsal) string {
	switch {
	case r.Skipped != "":
		return "not rehearsed: " + r.Skipped
	case r.Error != "":
		return r.Unit + " does not come up: " + r.Error
	case len(r.Ports) == 0:
		return r.Unit + " starts, and stays up"
	}
	return r.Unit + " starts, and listens on TCP " + strings.Trim(fmt.Sprint(r.Ports), "[]")
}
