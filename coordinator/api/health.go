package api

import (
	"context"
	"net/url"
	"time"

	"drover/internal/errs"
	"drover/internal/reason"
)

// Watcher is the part of Coordinator that views read. Members may read, movers may mute.
type Watcher interface {
	// Overview is cheap enough for every second: all callers share one look at the fleet. While nobody leads it has
	// only Time, Cluster and Health.
	Overview(ctx context.Context, q OverviewQuery) (Overview, error)
	// Health says what is wrong now, with every problem. It is answered while nobody leads, too.
	Health(ctx context.Context) (Health, error)
	// Mute keeps the present problems of a code out of the status for a time, or ends that.
	Mute(ctx context.Context, req MuteRequest) (Health, error)
	// Explain says why the thing called NAME or KIND/NAME is as it is.
	Explain(ctx context.Context, name string) (Explanation, error)
}

// Kind is a kind of thing that has reasons.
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
)

// Subject names a thing that has reasons.
type Subject struct {
	Kind Kind   `json:"kind"`
	Name string `json:"name"`
}

// String returns the subject as drover explain takes it.
func (s Subject) String() string { return string(s.Kind) + "/" + s.Name }

// Severity says how bad something is.
type Severity string

const (
	HealthOK      Severity = "ok"
	HealthWarning Severity = "warning" // nothing is down, but a promise is not kept or a further fault would hurt
	HealthError   Severity = "error"   // a workload is down or may be, or nothing can be decided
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

// Health is what is wrong now.
type Health struct {
	Status Severity `json:"status"` // the worst of the checks that are not muted
	Checks []Check  `json:"checks"` // the worst first, muted ones last
	// Partial says that problems may be missing: nobody leads, or a new leader has yet to hear from some hosts.
	Partial bool `json:"partial,omitempty"`
}

// Check is all problems of one code.
type Check struct {
	Code     string    `json:"code"`
	Severity Severity  `json:"severity"` // the worst of its problems
	Count    int       `json:"count"`    // of its problems; an overview may list fewer
	Muted    *Mute     `json:"muted,omitempty"`
	Problems []Problem `json:"problems"`
}

// Problem is a reason that somebody should look at, and whose it is.
type Problem struct {
	Subject
	Severity Severity `json:"severity"`
	reason.Reason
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

// Check refuses a request that makes no sense.
func (r MuteRequest) Check() error {
	if r.For != 0 && (r.For < time.Second || r.For > MaxMute) {
		return errs.New(errs.Invalid, "a code can be muted for 1s to 720h, not for %s", r.For)
	}
	return nil
}

// Explanation says how a thing stands, and why.
type Explanation struct {
	Subject
	State  string  `json:"state"`          // for people
	Causes []Cause `json:"causes"`         // its own reasons first, then those of what it waits for
	More   int     `json:"more,omitempty"` // causes that are left out, because enough of their codes are listed
}

// Cause is a reason, and whose it is.
type Cause struct {
	Subject
	reason.Reason
}

func (c client) Explain(ctx context.Context, name string) (Explanation, error) {
	return get[Explanation](ctx, c, "/v1/explanation?name="+url.QueryEscape(name))
}

func (c client) Overview(ctx context.Context, q OverviewQuery) (Overview, error) {
	return post[Overview](ctx, c, "/v1/overview", q)
}

func (c client) Health(ctx context.Context) (Health, error) { return get[Health](ctx, c, "/v1/health") }

func (c client) Mute(ctx context.Context, req MuteRequest) (Health, error) {
	return post[Health](ctx, c, "/v1/mutes", req)
}
