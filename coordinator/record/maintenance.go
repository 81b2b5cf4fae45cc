package record

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// maxMaintenances is how many the record keeps. The oldest that has ended makes way for a new one.
const maxMaintenances = 50

// CordonFor is the reason for a cordon that drover set itself. drover never lifts a cordon that a person set.
type CordonFor string

const (
	ForNothing  CordonFor = ""
	ForDrain    CordonFor = "drain"   // the host is being drained or is next, and is still unchanged
	ForCommand  CordonFor = "command" // a command may have changed it
	ForShutdown CordonFor = "shutdown"
)

// MaintenancePut adds a maintenance. It cancels those that have failed and share a host with it.
type MaintenancePut struct {
	Spec api.MaintenanceSpec `json:"spec"`
}

func (MaintenancePut) kind() Type { return TypeMaintenancePut }

func (p MaintenancePut) subject() string {
	return fmt.Sprintf("%s of %s: %s", p.Spec.Name, firstOf(p.Spec.Hosts), p.Spec.Command)
}

func (p MaintenancePut) apply(s *State, c meta) error {
	all, err := p.Outcome(s)
	if err != nil {
		return err
	}
	m := &all[len(all)-1]
	m.By, m.Created, m.Version = c.by, c.time, c.index
	s.Maintenances = all
	return nil
}

// Outcome returns the maintenances after applying p, with the new one last. It does not change s.
func (p MaintenancePut) Outcome(s *State) (all []api.Maintenance, err error) {
	if n := len(p.Spec.Hosts); n == 0 || n > api.MaxMaintained {
		return nil, errs.New(errs.Invalid, "a maintenance has 1 to %d hosts, not %d", api.MaxMaintained, n)
	}
	m, has := api.Maintenance{Spec: p.Spec, State: api.PlanRunning}, map[string]bool{}
	for _, name := range p.Spec.Hosts {
		if _, ok := s.Hosts[name]; !ok {
			return nil, unknown("host", name)
		}
		if has[name] {
			return nil, errs.New(errs.Invalid, "host %s is named twice", name)
		}
		has[name], m.Hosts = true, append(m.Hosts, api.MaintainedHost{Name: name, Step: api.StepWaiting})
	}
	for _, other := range s.Maintenances {
		name, shared := other.Spec.Name, slices.IndexFunc(other.Spec.Hosts, func(h string) bool { return has[h] })
		switch {
		case name == p.Spec.Name:
			return nil, conflict("a maintenance called %s exists, and is %s", name, other.State).
				WithNext("drover show maintenance/%s, or choose another name", name)
		case shared >= 0 && other.Ended.IsZero():
			return nil, conflict("host %s is in maintenance %s, which has not ended", other.Spec.Hosts[shared], name).
				WithNext("drover watch %s follows it, drover maintenance cancel %s ends it", name, name)
		case shared >= 0 && other.State == api.PlanFailed:
			other.State, other.Version = api.PlanCancelled, other.Version+1
		}
		all = append(all, other)
	}
	if len(all) >= maxMaintenances {
		i := slices.IndexFunc(all, func(m api.Maintenance) bool { return !m.Ended.IsZero() })
		if i < 0 {
			return nil, conflict("%d maintenances have not ended: there is room for no more", len(all))
		}
		all = slices.Delete(all, i, i+1)
	}
	return append(all, m), nil
}

// MaintenanceStep changes a maintenance, its cordons and its plan atomically, so that a leader's death cannot leave a
// partial step.
type MaintenanceStep struct {
	Name    string                     `json:"name"`
	Version uint64                     `json:"version"` // as the proposer saw it
	State   api.PlanState              `json:"state"`
	Ended   bool                       `json:"ended,omitempty"`
	Hosts   map[int]api.MaintainedHost `json:"hosts,omitempty"`   // by index
	Cordons map[string]CordonFor       `json:"cordons,omitempty"` // by host; ForNothing lifts a maintenance's cordon
	// Plan is started on behalf of the user who requested the maintenance.
	Plan *api.Plan `json:"plan,omitempty"`
	// By is the admin who takes the maintenance over from a former one.
	By string `json:"by,omitempty"`
	// Stale replaces the maintenance's list of stale workloads. Restart updates one entry of the list.
	Stale   *api.Staleness     `json:"stale,omitempty"`
	Restart *api.StaleWorkload `json:"restart,omitempty"`
}

func (MaintenanceStep) kind() Type { return TypeMaintenanceStep }

func (p MaintenanceStep) subject() string {
	said := []string{p.Name + " " + string(p.State)}
	for _, i := range slices.Sorted(maps.Keys(p.Hosts)) {
		said = append(said, p.Hosts[i].Name+" "+string(p.Hosts[i].Step))
	}
	if p.Restart != nil {
		said = append(said, p.Restart.Name+" "+string(p.Restart.Step))
	}
	return strings.Join(said, ", ")
}

func (p MaintenanceStep) apply(s *State, c meta) error {
	at := slices.IndexFunc(s.Maintenances, func(m api.Maintenance) bool { return m.Spec.Name == p.Name })
	if at < 0 || s.Maintenances[at].Version != p.Version {
		return conflict("maintenance %s has changed meanwhile", p.Name).WithNext("try again")
	}
	m := s.Maintenances[at]
	m.Hosts, m.By = slices.Clone(m.Hosts), cmp.Or(p.By, m.By)
	for _, i := range slices.Sorted(maps.Keys(p.Hosts)) {
		h := p.Hosts[i]
		if i < 0 || i >= len(m.Hosts) || m.Hosts[i].Name != h.Name {
			return errs.New(errs.Invalid, "%s is not host %d of maintenance %s", h.Name, i, p.Name)
		}
		if h.Order != "" && h.Order != m.Hosts[i].Order {
			if why := s.InUse(h.Name); why != "" {
				return conflict("no command may run on %s: %s", h.Name, why)
			}
		}
		m.Hosts[i] = h
	}
	if p.Restart != nil && p.Restart.Step == api.StaleRestarting {
		if err := s.GroupAllows(s.Workloads[p.Restart.Name]); err != nil {
			return err
		}
	}
	m.Stale = p.staleAfter(m.Stale)
	if p.Plan != nil {
		if err := (PlanPut{Plan: *p.Plan}).apply(s, meta{time: c.time, by: m.By}); err != nil {
			return err
		}
		m.Plan = p.Plan.Spec.Name
	}
	for name, what := range p.Cordons {
		s.cordonFor(name, what, c.time)
	}
	if m.State, m.Version, m.Ended = p.State, c.index, (time.Time{}); p.Ended {
		m.Ended = c.time
	}
	s.Maintenances = slices.Clone(s.Maintenances)
	s.Maintenances[at] = m
	return nil
}

func (s *State) cordonFor(name string, what CordonFor, now time.Time) {
	h, ok := s.Hosts[name]
	switch {
	case !ok, h.Cordoned && h.CordonFor == ForNothing, h.CordonFor == ForCommand && what == ForDrain:
		return
	case what == ForNothing:
		h.CordonAt = time.Time{}
	case !h.Cordoned:
		h.CordonAt = now
	}
	h.Cordoned, h.CordonFor = what != ForNothing, what
	s.Hosts[name] = h
}

// InUse returns why a host must not go down: it has a tree or may get one. It returns "" for a drained host.
func (s *State) InUse(host string) string {
	if !s.Hosts[host].Cordoned {
		return "somebody has uncordoned it"
	}
	var why []string
	for _, name := range s.Owned(host) {
		if w := s.Workloads[name]; w.Active() && !w.Stays() {
			why = append(why, "service "+name+" is there")
		}
	}
	for id, m := range s.Migrations {
		if !m.Phase.Final() && (m.Source == host || m.Target == host) {
			why = append(why, "it takes part in migration "+string(id))
		}
	}
	if len(why) == 0 {
		return ""
	}
	return slices.Min(why)
}

// Stays reports whether a workload may go down with its host, and starts again when the host has booted.
func (w Workload) Stays() bool { return w.Spec.Fallback == workload.Stay }

// HostsOut returns the hosts that a maintenance's command may take down at any moment, with that maintenance's name.
func (s *State) HostsOut() map[string]string {
	out := map[string]string{}
	for _, m := range s.Maintenances {
		for i := 0; m.Ended.IsZero() && i < len(m.Hosts); i++ {
			if m.Hosts[i].Step.Out() {
				out[m.Hosts[i].Name] = m.Spec.Name
			}
		}
	}
	return out
}

// sparesHostsOut refuses a change that would bring a tree to a host that a maintenance may take down at any moment.
func (s *State) sparesHostsOut(change Change) error {
	var host string
	switch c := change.(type) {
	case HostCordon:
		if !c.On {
			host = c.Name
		}
	case WorkloadAdd:
		host = c.Owner
	case WorkloadRaise:
		host = c.Owner
	case WorkloadRecover:
		host = c.To
	case Admit:
		host = c.Target
	}
	if !s.Hosts[host].Cordoned {
		return nil
	}
	if name := s.HostsOut()[host]; name != "" {
		return conflict("host %s runs the command of maintenance %s, and may go down at any moment", host, name).
			WithNext("wait until it is back: drover watch %s", name)
	}
	return nil
}
