package api

import (
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/retention"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Bounds of a protection.
const (
	MinEvery  = time.Second
	MaxEvery  = 24 * time.Hour
	MaxCopies = 3
	MaxWith   = MaxSet - 1
	// PreviousMaxWith holds while the cluster's level is protocol.Previous.
	PreviousMaxWith = 15
)

// Protection sets how often restore points are taken and where they are stored.
type Protection struct {
	Every time.Duration  `json:"every_ns"`                   // from one point to the next, MinEvery to MaxEvery
	Keep  retention.Rule `json:"keep,omitempty"`             // which are kept besides the newest
	To    []string       `json:"to,omitempty" drover:"host"` // hosts that may keep them; none: any host
	// Copies is the number of hosts that store each point, from 1 to MaxCopies.
	Copies int `json:"copies"`
	// With lists workloads on the same host that share this protection and get their points at the same instants.
	With []string `json:"with,omitempty"`
	// HoldOutput delays the workload's outgoing packets until all its point hosts have a restore point that covers
	// them.
	HoldOutput bool `json:"hold_output,omitempty"`
	// Lease is how long the workload may run without contact to the coordinators. A workload with a lease is recovered
	// automatically.
	Lease time.Duration `json:"lease_ns,omitempty"`
	// OrFilesOnly lets a recovery start the workload afresh on a point's files even with HoldOutput, if its processes
	// cannot be restored. Without HoldOutput it always does.
	OrFilesOnly bool `json:"or_files_only,omitempty"`
	// Offsite is where the points are also copied to, or nil.
	Offsite *workerapi.Offsite `json:"offsite,omitempty"`
	// Since is when the workload was first protected. Requests leave it unset.
	Since   time.Time `json:"since,omitzero"`
	Probing           // the probes for drills
}

// Check validates the protection, independently of any workload.
func (p Protection) Check() error {
	if err := p.Probing.Check(); err != nil {
		return err
	}
	if p.Offsite != nil {
		if err := p.Offsite.Check(); err != nil {
			return err
		}
	}
	if p.Every < MinEvery || p.Every > MaxEvery {
		return errs.New(errs.Invalid, "a restore point every %s makes no sense: it can be every 1s to 24h", p.Every)
	}
	if rule, err := retention.Parse(p.Keep.String()); err != nil || !slices.Equal(rule, p.Keep) {
		return errs.New(errs.Invalid, "%q does not say which points to keep", p.Keep)
	}
	if err := lease.Check(p.Lease); err != nil && p.Lease != 0 {
		return err
	}
	if p.OrFilesOnly && p.Lease == 0 {
		return errs.New(errs.Invalid, "--or-files-only is for automatic recoveries").WithNext("add --auto")
	}
	if p.Copies < 1 || p.Copies > MaxCopies {
		return errs.New(errs.Invalid, "each point can be kept on 1 to %d hosts, not on %d", MaxCopies, p.Copies)
	}
	for i, host := range p.To {
		if err := workload.ValidName("host", host); err != nil {
			return err
		}
		if slices.Contains(p.To[:i], host) {
			return errs.New(errs.Invalid, "host %s is named twice", host)
		}
	}
	if p.HoldOutput && len(p.With) > 0 {
		return errs.New(errs.Invalid, "--hold-output cannot be combined with --with").
			WithNext("hold the output of each service: then none hears from another what can be lost")
	}
	if len(p.With) > MaxWith {
		return errs.New(errs.Invalid, "at most %d services can have restore points of one instant, not %d", MaxWith+1,
			len(p.With)+1)
	}
	for i, name := range p.With {
		if err := workload.ValidName("service", name); err != nil {
			return err
		}
		if slices.Contains(p.With[:i], name) {
			return errs.New(errs.Invalid, "%s is named twice", name)
		}
	}
	if len(p.To) > 0 && len(p.To) < p.Copies {
		return errs.New(errs.Invalid,
			"the points are to be kept on %d hosts, and only %d may keep them", p.Copies, len(p.To))
	}
	return nil
}

// Same reports whether two protections are equivalent.
func (p Protection) Same(q Protection) bool {
	return p.Offsite.Same(q.Offsite) && p.Every == q.Every && p.Copies == q.Copies && slices.Equal(p.Keep, q.Keep) && slices.Equal(p.To, q.To) &&
		slices.Equal(slices.Sorted(slices.Values(p.With)), slices.Sorted(slices.Values(q.With))) &&
		p.HoldOutput == q.HoldOutput && p.Lease == q.Lease && p.OrFilesOnly == q.OrFilesOnly && p.Probing.Same(q.Probing)
}

// HasPoint reports whether a workload has a restore point from its present host, and all that its protection promises.
func (w Workload) HasPoint() bool {
	p := w.Status.Points
	return p != nil && !p.Newest.IsZero() && w.Newest != nil &&
		(p.Covered || w.Protection == nil || !w.Protection.HoldOutput) &&
		(w.Lease == nil || w.Lease.Confirmed)
}

// AwaitsTrial reports whether a workload's newest restore point is still to be tried.
func (w Workload) AwaitsTrial() bool {
	return w.Newest != nil && w.Newest.Trial.State == workerapi.TrialNone
}

// AwaitsOffsite reports whether a workload is to have off-site points, and has none yet.
func (w Workload) AwaitsOffsite() bool { return w.Offsite != nil && w.Offsite.Newest.IsZero() }

// NewestPoint is a workload's newest restore point, according to the hosts' last reports.
type NewestPoint struct {
	Time  time.Time       `json:"time"`
	Epoch migration.Epoch `json:"epoch"`
	Hosts []string        `json:"hosts"` // that have it
	// Number is workerapi.Point.Number.
	Number uint64 `json:"number,omitempty"`
	// Verified is when a host last verified one of the workload's points completely.
	Verified time.Time `json:"verified,omitzero"`
	// Trial says whether its hosts can restore it. It is zero unless the workload is protected and runs.
	Trial workerapi.Trial `json:"trial,omitzero"`
}

// Point is a restore point and the host that keeps it.
type Point struct {
	workerapi.Point
	Host string `json:"host"`
	// Offsite is the off-site target at which the point lies, or "" for a point on a host. For an off-site point, Host is
	// the host that listed it, or "".
	Offsite string `json:"offsite,omitempty"`
	// Earlier is Recovery.Earlier. It is set only in a point that was chosen for a recovery.
	Earlier time.Time `json:"-"`
}

// PointList lists restore points.
type PointList struct {
	Points []Point `json:"points"` // by workload, the newest first
	// Offsite lists all off-site points if one workload was requested, and otherwise the newest of each workload.
	// OffsiteError says why the requested workload's off-site points could not be listed.
	Offsite      []Point `json:"offsite,omitempty"`
	OffsiteError string  `json:"offsite_error,omitempty"`
	// Unheard lists hosts that are believed to store points but did not answer.
	Unheard []string `json:"unheard,omitempty"`
}

// RecoverOptions say how a workload is brought back from a restore point.
type RecoverOptions struct {
	// use the newest point at or before this time; zero for the newest
	Point time.Time            `json:"point,omitzero"`
	To    string               `json:"to,omitempty" drover:"host"` // the new host, which fetches the point if needed; "" picks one that has it
	Final migration.FinalState `json:"final_state,omitempty"`
	// Off names the workload's host to declare it switched off or permanently disconnected. It is required if the host
	// does not answer. Reason records how the caller knows.
	Off    string `json:"off,omitempty" drover:"host"`
	Reason string `json:"reason,omitempty"`
	// FilesOnly starts the workload afresh on the point's files, instead of restoring its processes.
	FilesOnly bool `json:"files_only,omitempty"`
	// Alone leaves the other members of the workload's set as they are.
	Alone bool `json:"alone,omitempty"`
}

// Check validates the options, independently of any workload.
func (o RecoverOptions) Check() error {
	if _, err := o.Final.Resolve(migration.OpRestore); err != nil {
		return err
	}
	switch {
	case o.FilesOnly && o.Final == migration.Stopped:
		return errs.New(errs.Invalid, "--files-only starts the service afresh: it cannot be left stopped").WithNext("leave --final-state out")
	case o.Off != "" && o.Reason == "":
		return errs.New(errs.Invalid, "how do you know that %s is off? The reason stays in the record", o.Off).
			WithNext("--reason TEXT")
	case o.Off == "" && o.Reason != "":
		return errs.New(errs.Invalid, "--reason is only valid with --off").WithNext("--off HOST")
	case len(o.Reason) > MaxReason:
		return errs.New(errs.Invalid, "a reason of %d bytes is too long: at most %d", len(o.Reason), MaxReason)
	}
	return nil
}

// Recovery describes a workload's last recovery from a restore point.
type Recovery struct {
	From       string          `json:"from"`            // the host on which it was lost
	To         string          `json:"to"`              // the host that kept the point
	Point      time.Time       `json:"point"`           // time of the restore point
	PointEpoch migration.Epoch `json:"point_epoch"`     // the workload's epoch at that time
	Asked      bool            `json:"asked,omitempty"` // By chose an older point and gave up the later changes
	Epoch      migration.Epoch `json:"epoch"`           // at which To was told to restore it
	Time       time.Time       `json:"time"`
	By         string          `json:"by,omitempty"`
	Off        bool            `json:"off,omitempty"`    // By declared From off
	Reason     string          `json:"reason,omitempty"` // how By knew
	// Expired says that the lease of From had run out.
	Expired bool `json:"lease_expired,omitempty"`
	// Failed is set if To did not restore the workload. From then owns it again.
	Failed bool `json:"failed,omitempty"`
	// Resumed is set if the point covered all output that clients had seen, so their connections were restored.
	Resumed bool `json:"resumed,omitempty"`
	// FilesOnly is set if the workload was started afresh on the point's files.
	FilesOnly bool `json:"files_only,omitempty"`
	// Unrestorable says why the point's processes could not be restored, if that is the reason for FilesOnly.
	Unrestorable string `json:"unrestorable,omitempty"`
	// PointNumber is the point's workerapi.Point.Number.
	PointNumber uint64 `json:"point_number,omitempty"`
	// Earlier is set if the restored point comes from a tree that was started afresh after an earlier tree ended. It is
	// the time of the earlier tree's last point, which may have data that the recovered tree lacks.
	Earlier time.Time `json:"earlier,omitzero"`
	// Before is the last recovery that had succeeded, if this one failed.
	Before *Recovery `json:"before,omitempty"`
}

// Stands returns the last recovery that succeeded, nil if none has.
func (r *Recovery) Stands() *Recovery {
	if r != nil && r.Failed {
		return r.Before
	}
	return r
}

// Recovered is the result of Recover.
type Recovered struct {
	Workload Workload `json:"workload"`
	Recovery Recovery `json:"recovery"`
	Already  bool     `json:"already,omitempty"` // it had been recovered before, and has run since
	// Without lists workloads that have a point of the same instant but were not recovered from it.
	Without []string `json:"without,omitempty"`
	// With lists the other members of its set that this call has recovered.
	With []string `json:"with,omitempty"`
	// Faults are what its new host has found wrong with it, or with those members. Health has those that are left.
	Faults []reason.Reason `json:"faults,omitempty"`
}
