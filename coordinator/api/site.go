package api

import (
	"time"

	"drover/internal/errs"
	"drover/internal/workload"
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

// Group is a set of a site's workloads that are recovered or drilled in parallel. A group starts when all workloads of
// the previous one work.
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
			return bad("it has no workloads")
		case g.Within < 0 || g.Within > MaxGroupWithin:
			return bad("it can work within 1s to %s, not within %s", MaxGroupWithin, g.Within)
		case g.OnFailure != "" && g.OnFailure != GroupStop && g.OnFailure != GroupContinue:
			return bad("on_failure is %q, not %s or %s", g.OnFailure, GroupStop, GroupContinue)
		}
		named[g.Name] = true
		for _, m := range g.Workloads {
			if err := workload.ValidName("workload", m.Workload); err != nil {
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
		return errs.New(errs.Invalid, "%d workloads are too many for one site: at most %d", count, MaxDrilled)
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

// RecoverCheck asks for a forecast of a recovery.
type RecoverCheck struct {
	Workloads []string  `json:"workloads"`
	Off       []string  `json:"off,omitempty"`  // hosts that the caller declares off
	Point     time.Time `json:"point,omitzero"` // as in RecoverOptions
	To        string    `json:"to,omitempty"`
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
}
