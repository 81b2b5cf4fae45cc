package api

import (
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
)

// Unlimited as MoveOptions.Bandwidth means no limit, regardless of the policy.
const Unlimited = -1

// MaxThrottle is the highest throttle, in percent of CPU time. Beyond it a program may conclude that it has hung.
const MaxThrottle = 80

// MoveOptions are what the user may choose for a migration. Zero values and nil ask for the policy's default or
// drover's.
type MoveOptions struct {
	Policy           migration.Policy     `json:"policy,omitempty"`             // default migration.Fast
	FinalState       migration.FinalState `json:"final_state,omitempty"`        // target: running (default) or stopped
	SourceFinalState migration.FinalState `json:"source_final_state,omitempty"` // source: dead (default) or stopped
	MaxRounds        int                  `json:"max_rounds,omitempty"`         // 1..64; the final dump is not a round
	Downtime         time.Duration        `json:"downtime_ns,omitempty"`        // cut over when the predicted blackout is within it; default migration.DefaultDowntime
	DowntimeStrict   *bool                `json:"downtime_strict,omitempty"`    // fail instead of cutting over when it cannot be met
	Patience         *time.Duration       `json:"patience_ns,omitempty"`        // how long to wait for a quiet moment once rounds stop helping
	Throttle         *int                 `json:"throttle,omitempty"`           // the highest throttle in percent, 0..MaxThrottle
	Tracker          string               `json:"tracker,omitempty"`            // "", "wp", "softdirty", "hash"
	Compression      string               `json:"compression,omitempty"`        // "", "none", "s2", "zstd"
	Fill             string               `json:"fill,omitempty"`               // FillHeld, FillRunning; "" chooses by memory size
	Bandwidth        int64                `json:"bandwidth,omitempty"`          // bytes a second on the wire; Unlimited
	Probation        time.Duration        `json:"probation_ns,omitempty"`       // default migration.DefaultProbation
	Deadline         time.Duration        `json:"deadline_ns,omitempty"`        // for the whole migration up to the verdict; default migration.DefaultDeadline
	FreezeDeadline   time.Duration        `json:"freeze_deadline_ns,omitempty"` // from the freeze to the verdict; the default depends on the predicted blackout
	// ResetConnections accepts that connections which cannot move are reset. The workload's spec may say so too.
	ResetConnections bool `json:"reset_connections,omitempty"`
	// Mode chooses between a live and a cold move.
	Mode migration.Mode `json:"mode,omitempty"`
	// Clients says what becomes of a workload that would leave its clients behind. With "", the cluster's rule for
	// unmanaged services decides.
	Clients string `json:"clients,omitempty"`
	// Rank orders the members of a set of which some move cold: a member starts after those of a lower rank, and stops
	// before them. A coordinator sets it, from 1 up to the size of the set. It is 0 in all other moves.
	Rank int `json:"rank,omitempty"`
}

// The values of MoveOptions.Clients.
const (
	KeepClients  = "keep" // refuse the move
	LeaveClients = "leave"
)

// policyDefaults are the option values that a policy implies.
type policyDefaults struct {
	strict       bool
	quietTimeout time.Duration
	throttle     int
	rounds       int
	bandwidth    int64
}

var policies = map[migration.Policy]policyDefaults{
	// A quarter of a gigabit is little on today's links, and a GiB still moves within a minute.
	migration.Gentle:   {strict: true, quietTimeout: 30 * time.Second, rounds: 8, bandwidth: 32e6},
	migration.Fast:     {rounds: 16, bandwidth: Unlimited},
	migration.MustMove: {quietTimeout: 5 * time.Second, throttle: MaxThrottle, rounds: 16, bandwidth: Unlimited},
}

// Resolved returns o with its policy's defaults filled in, as a migration's record stores it. Idempotent.
func (o MoveOptions) Resolved() MoveOptions {
	if o.Policy == "" {
		o.Policy = migration.Fast
	}
	b := policies[o.Policy]
	if o.DowntimeStrict == nil {
		o.DowntimeStrict = &b.strict
	}
	if o.Patience == nil {
		o.Patience = &b.quietTimeout
	}
	if o.Throttle == nil {
		o.Throttle = &b.throttle
	}
	if o.MaxRounds == 0 {
		o.MaxRounds = b.rounds
	}
	if o.Bandwidth == 0 {
		o.Bandwidth = b.bandwidth
	}
	if o.Downtime == 0 {
		o.Downtime = migration.DefaultDowntime
	}
	return o
}

// Choices of an option; the empty one is the default.
var (
	trackers     = []string{"", "wp", "softdirty", "hash"}
	compressions = []string{"", "none", "s2", "zstd"}
	fills        = []string{"", FillHeld, FillRunning}
)

// When a target's memory is filled in.
const (
	FillHeld    = "held"    // before the verdict, so the tree never waits for a page
	FillRunning = "running" // also while the tree runs, so the blackout does not grow with memory
)

// Check validates o. Its errors name the command-line flag.
func (o MoveOptions) Check() error {
	if _, err := o.FinalState.Resolve(migration.OpRestore); err != nil {
		return err
	}
	if _, err := o.SourceFinalState.Resolve(migration.OpMigrationDump); err != nil {
		return err
	}
	if err := o.checkMode(); err != nil {
		return err
	}
	bad := func(what string, have any, want string) error {
		return errs.New(errs.Invalid, "--%s %v makes no sense", what, have).WithNext("%s", want)
	}
	if _, known := policies[o.Policy]; !known && o.Policy != "" {
		return bad("policy", o.Policy, "choose gentle, fast or must-move")
	}
	r := o.Resolved()
	switch {
	case r.MaxRounds < 1 || r.MaxRounds > 64:
		return bad("max-rounds", o.MaxRounds, "choose 1 to 64")
	case r.Downtime < 0 || r.Downtime > migration.MaxDowntime:
		return bad("downtime", o.Downtime, "choose a time above 0 and up to an hour")
	case *r.Patience < 0 || *r.Patience > time.Hour:
		return bad("patience", *r.Patience, "choose a time up to an hour")
	case *r.Throttle < 0 || *r.Throttle > MaxThrottle:
		return bad("throttle", *r.Throttle, "choose 0 to 80 percent")
	case !slices.Contains(trackers, o.Tracker):
		return bad("tracker", o.Tracker, "choose one of "+strings.Join(trackers[1:], ", "))
	case !slices.Contains(compressions, o.Compression):
		return bad("compression", o.Compression, "choose one of "+strings.Join(compressions[1:], ", "))
	case !slices.Contains(fills, o.Fill):
		return bad("fill", o.Fill, "choose one of "+strings.Join(fills[1:], ", "))
	case !slices.Contains([]string{"", KeepClients, LeaveClients}, o.Clients):
		return errs.New(errs.Invalid, "clients is %.40q, not keep or leave", o.Clients)
	case o.Bandwidth < Unlimited:
		return bad("bandwidth", o.Bandwidth, "choose bytes a second, or -1 for no limit")
	case o.Probation < 0 || o.Probation > migration.MaxProbation:
		return bad("probation", o.Probation, "choose a time up to an hour")
	case o.Deadline < 0 || o.Deadline > migration.MaxDeadline:
		return bad("deadline", o.Deadline, "choose a time up to a week")
	case o.FreezeDeadline != 0 && o.FreezeDeadline < r.Downtime || o.FreezeDeadline > 24*time.Hour:
		return bad("freeze-deadline", o.FreezeDeadline, "choose a time of at least --downtime and at most a day")
	}
	return nil
}
