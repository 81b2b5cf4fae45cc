package api

import (
	"context"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/model/reason"
)

// Watcher is the part of Coordinator that views use. Any member may read; muting needs the level mover.
type Watcher interface {
	// Overview returns a summary of the fleet. It is cheap enough to call every second, because all callers share one
	// cached snapshot. Without a leader, only Time, Cluster and Health are set.
	//drover:call POST /v1/overview NeedMember
	Overview(ctx context.Context, q OverviewQuery) (Overview, error)
	// Health returns all current problems. It works without a leader.
	//drover:call GET /v1/health NeedMember
	Health(ctx context.Context) (Health, error)
	// Mute excludes the current problems with a code from the health status for a time, or ends such a mute.
	//drover:call POST /v1/mutes NeedMover
	Mute(ctx context.Context, req MuteRequest) (Health, error)
	// Explain returns the state of a subject and the reasons for it. name has the form NAME or KIND/NAME.
	//drover:call GET /v1/explanation?name NeedMember
	Explain(ctx context.Context, name string) (Explanation, error)
}

// Kind is the type of a Subject.
type Kind string

const (
	KindCluster     Kind = "cluster"
	KindCoordinator Kind = "coordinator"
	KindHost        Kind = "host"
	KindWorkload    Kind = "workload"
	KindMigration   Kind = "migration"
	KindPlan        Kind = "plan"
	KindMaintenance Kind = "maintenance"
	KindGroup       Kind = "group"
	KindSet         Kind = "set" // only in overviews, operations and explanations
)

// Word returns what texts for people call the kind.
func (k Kind) Word() string {
	switch k {
	case KindWorkload:
		return "service"
	case KindMigration:
		return "move"
	}
	return string(k)
}

// Subject identifies what a reason is about, such as a host, a workload or a plan.
type Subject struct {
	Kind Kind   `json:"kind"`
	Name string `json:"name"`
}

// String returns KIND/NAME, the form that `drover explain` accepts.
func (s Subject) String() string { return string(s.Kind) + "/" + s.Name }

// Severity grades a problem.
type Severity string

const (
	HealthOK      Severity = "ok"
	HealthWarning Severity = "warning" // nothing is down, but a guarantee is not met or one more fault would do harm
	HealthError   Severity = "error"   // a workload is or may be down, or the cluster cannot make decisions
)

// Rank returns 0 for ok, 1 for a warning and 2 for anything worse.
func (s Severity) Rank() int {
	switch s {
	case HealthOK, "":
		return 0
	case HealthWarning:
		return 1
	}
	return 2
}

// Health lists the cluster's current problems, grouped by reason code.
type Health struct {
	Status Severity `json:"status"` // the worst of the checks that are not muted
	Checks []Check  `json:"checks"` // the worst first, muted ones last
	// Partial is set if problems may be missing: there is no leader, or some hosts have not reported to a new one yet.
	Partial bool `json:"partial,omitempty"`
	// Offsite is nil if no running workload is to have off-site points.
	Offsite *OffsiteHealth `json:"offsite,omitempty"`
	// SetAside is nil if no host has files set aside. They are no problem, but nothing deletes them.
	SetAside *SetAsideHealth `json:"set_aside,omitempty"`
}

// SetAsideHealth adds up the files that hosts have set aside.
type SetAsideHealth struct {
	Paths int      `json:"paths"`
	Bytes int64    `json:"bytes"` // as far as they have been measured
	Hosts []string `json:"hosts"`
}

// Check groups all problems with the same reason code.
type Check struct {
	Code     string    `json:"code"`
	Severity Severity  `json:"severity"` // the worst of its problems
	Count    int       `json:"count"`    // of its problems; an overview may list fewer
	Muted    *Mute     `json:"muted,omitempty"`
	Problems []Problem `json:"problems"`           // those with Repeats come last
	Repeated int       `json:"repeated,omitempty"` // how many of Count have Repeats
}

// Faults returns the problems without those that only repeat another. People are shown these.
func (c Check) Faults() []Problem {
	return slices.DeleteFunc(slices.Clone(c.Problems), func(p Problem) bool { return p.Repeats })
}

// FaultCount is Count without the problems that only repeat another.
func (c Check) FaultCount() int { return c.Count - c.Repeated }

// Problem is a reason that needs a person's attention, with its subject.
type Problem struct {
	Subject
	Severity Severity `json:"severity"`
	reason.Reason
	// Set is set if several members of that set have this fault. Each has it as a problem. One of these names the other
	// members and has the advice for all, and the others have Repeats.
	Set     string `json:"set,omitempty"`
	Repeats bool   `json:"repeats,omitempty"`
}

// About returns what people are told that the problem is about: the set, if several services share it.
func (p Problem) About() Subject {
	if p.Set != "" && p.Kind == KindWorkload {
		return Subject{Kind: KindSet, Name: p.Set}
	}
	return p.Subject
}

// Mute says who has muted a code, and until when.
type Mute struct {
	By    string    `json:"by,omitempty"`
	Since time.Time `json:"since"`
	Until time.Time `json:"until"`
}

// MaxMute is the longest time for which a code can be muted.
const MaxMute = 30 * 24 * time.Hour

// MuteRequest mutes a code.
type MuteRequest struct {
	Code string        `json:"code"`
	For  time.Duration `json:"for_ns"` // 0 ends the mute
}

// Check validates the duration.
func (r MuteRequest) Check() error {
	if r.For != 0 && (r.For < time.Second || r.For > MaxMute) {
		return errs.New(errs.Invalid, "a code can be muted for 1s to 720h, not for %s", r.For)
	}
	return nil
}

// Explanation describes a subject's state and its causes.
type Explanation struct {
	Subject
	State  string  `json:"state"`          // human-readable
	Causes []Cause `json:"causes"`         // the subject's reasons, then those of subjects that it waits for
	More   int     `json:"more,omitempty"` // number of causes omitted because enough with the same code are listed
}

// Cause is a reason with its subject.
type Cause struct {
	Subject
	reason.Reason
}
