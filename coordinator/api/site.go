package api

import (
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Values of Group.OnFailure, which apply when one of the group's workloads fails.
const (
	GroupStop     = "stop" // do not start the later groups
	GroupContinue = "continue"
)

// Bounds of a group.
const (
	GroupWithin    = 5 * time.Minute // the default
	MaxGroupWithin = 24 * time.Hour
)

// Group is a stage of a site: workloads that are recovered or drilled in parallel. It starts when all workloads of the
// previous one work. WorkloadGroup is something else, a rule of placement.
type Group struct {
	Name      string        `json:"name"`
	Workloads []GroupMember `json:"workloads"`
	Within    time.Duration `json:"within_ns,omitempty"`  // for all of it to work; 0 is GroupWithin
	OnFailure string        `json:"on_failure,omitempty"` // default GroupStop
}

// GroupMember is a workload of a group.
type GroupMember struct {
	Workload string            `json:"workload"`
	Probes   []workerapi.Probe `json:"probes,omitempty"` // defaults to the probes of its protection
}

// Limit returns the group's time limit.
func (g Group) Limit() time.Duration {
	if g.Within == 0 {
		return GroupWithin
	}
	return g.Within
}

// CheckSite validates a site's groups, independently of the workloads' state.
func CheckSite(groups []Group) error {
	groupOf, named, count := map[string]string{}, map[string]bool{}, 0
	for _, g := range groups {
		if err := workload.ValidName("group", g.Name); err != nil {
			return err
		}
		bad := func(format string, args ...any) error {
			return errs.New(errs.Invalid, "group %s: %w", g.Name, errs.New(errs.Invalid, format, args...))
		}
		switch {
		case named[g.Name]:
			return errs.New(errs.Invalid, "two groups are called %s", g.Name)
		case len(g.Workloads) == 0:
			return bad("it has no services")
		case g.Within < 0 || g.Within > MaxGroupWithin:
			return bad("it can work within 1s to %s, not within %s", MaxGroupWithin, g.Within)
		case g.OnFailure != "" && g.OnFailure != GroupStop && g.OnFailure != GroupContinue:
			return bad("on_failure is %q, not %s or %s", g.OnFailure, GroupStop, GroupContinue)
		}
		named[g.Name] = true
		for _, m := range g.Workloads {
			if err := workload.ValidName("service", m.Workload); err != nil {
				return bad("%w", err)
			}
			if in, is := groupOf[m.Workload]; is {
				return bad("%s is in group %s already", m.Workload, in)
			}
			if err := (Probing{Probes: m.Probes}).Check(); err != nil {
				return bad("%s: %w", m.Workload, err)
			}
			groupOf[m.Workload] = g.Name
			count++
		}
	}
	if count > MaxDrilled {
		return errs.New(errs.Invalid, "%d services are too many for one site: at most %d", count, MaxDrilled)
	}
	return nil
}

// Members returns the names of all workloads of a site, in order.
func Members(groups []Group) (names []string) {
	for _, g := range groups {
		for _, m := range g.Workloads {
			names = append(names, m.Workload)
		}
	}
	return names
}

// SiteRequest asks for the recovery of a site.
type SiteRequest struct {
	Groups []Group   `json:"groups"`
	Off    []string  `json:"off,omitempty"`    // hosts that the caller declares off
	Reason string    `json:"reason,omitempty"` // this and the following fields are as in RecoverOptions
	Point  time.Time `json:"point,omitzero"`
	To     string    `json:"to,omitempty" drover:"host"`

	FilesOnly bool `json:"files_only,omitempty"`
}

// Check validates the request, independently of the workloads' state.
func (r SiteRequest) Check() error {
	if len(r.Groups) == 0 {
		return errs.New(errs.Invalid, "the site has no groups")
	}
	for _, host := range r.Off {
		if err := r.Options(host).Check(); err != nil {
			return err
		}
	}
	return CheckSite(r.Groups)
}

// Options returns the options for recovering a workload that belongs to owner.
func (r SiteRequest) Options(owner string) RecoverOptions {
	o := RecoverOptions{Point: r.Point, To: r.To, Final: migration.Running, FilesOnly: r.FilesOnly}
	if slices.Contains(r.Off, owner) {
		o.Off, o.Reason = owner, r.Reason
	}
	return o
}

// Leaves reports whether a workload is left alone: it runs, its host is not declared off, and no older point is
// requested.
func (r SiteRequest) Leaves(w Workload) bool {
	alive := []workload.State{workload.Running, workload.Migrating, workload.HeldState}
	return slices.Contains(alive, w.Status.State) && r.Point.IsZero() && !slices.Contains(r.Off, w.Owner)
}

// Waiting returns the results before anything is done, in the order of the site.
func (r SiteRequest) Waiting() (all []SiteResult) {
	for _, g := range r.Groups {
		for _, m := range g.Workloads {
			all = append(all, SiteResult{Group: g.Name, Workload: m.Workload, State: SiteWaiting})
		}
	}
	return all
}

// The states of a workload during a site's recovery.
const (
	SiteWaiting     = "waiting"
	SiteRecovering  = "recovering"
	SiteAsked       = "asked" // it is being probed
	SiteWorks       = "works"
	SiteFailed      = "failed"
	SiteSkipped     = "not begun"
	SiteInterrupted = "interrupted"
)

// SiteResult is the result of recovering one workload of a site.
type SiteResult struct {
	Group    string        `json:"group"`
	Workload string        `json:"workload"`
	State    string        `json:"state"`
	Host     string        `json:"host,omitempty"`
	Point    time.Time     `json:"point,omitzero"`    // the restore point that was used
	Already  bool          `json:"already,omitempty"` // it ran before this command
	Took     time.Duration `json:"took_ns,omitempty"` // until it worked or failed
	Waits    string        `json:"waits,omitempty"`   // what it is waiting for
	Error    string        `json:"error,omitempty"`
	Next     string        `json:"next,omitempty"`
	Notes    string        `json:"notes,omitempty"` // of its recovery, one on each line
}

// ProbesText lists probes as a person has specified them.
func ProbesText(all ...workerapi.Probe) string {
	var out []string
	for _, p := range all {
		if len(p.Command) == 3 && p.Command[0] == "sh" && p.Command[1] == "-c" {
			out = append(out, p.Command[2])
		} else {
			out = append(out, p.String())
		}
	}
	return strings.Join(out, "; ")
}

// RecoverCheck asks for a forecast of a recovery.
type RecoverCheck struct {
	Workloads []string  `json:"workloads"`
	Off       []string  `json:"off,omitempty"`  // hosts that the caller declares off
	Point     time.Time `json:"point,omitzero"` // as in RecoverOptions
	To        string    `json:"to,omitempty" drover:"host"`
}

// RecoverForecast is the predicted outcome of recovering one workload.
type RecoverForecast struct {
	Workload string    `json:"workload"`
	From     string    `json:"from,omitempty"`
	To       string    `json:"to,omitempty"`
	Point    time.Time `json:"point,omitzero"`
	Already  bool      `json:"already,omitempty"` // it has been recovered, and runs
	Error    string    `json:"error,omitempty"`   // why it would fail
	Next     string    `json:"next,omitempty"`
	Earlier  time.Time `json:"earlier,omitzero"` // as in Recovery
}
