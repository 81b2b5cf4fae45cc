package api

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// UnmanagedQuery names the hosts to ask.
type UnmanagedQuery struct {
	Hosts []string `json:"hosts,omitempty" drover:"host"` // empty means all hosts
	Own   bool     `json:"own,omitempty"`                 // also list the host's own services
	// Project limits Discover to the containers of one compose project, and leaves out the doctor's findings.
	Project string `json:"project,omitempty"`
}

// Unmanaged is what runs on one host without drover.
type Unmanaged struct {
	Host     string    `json:"host"`
	Services []Service `json:"services"`
	// Unknown says why the host's services could not be listed. Services is then empty, and proves nothing.
	Unknown string `json:"unknown,omitempty"`
	// Refuses is true if the cluster's rules forbid taking the host down, because of its services or because they are
	// unknown; see UnmanagedRules.Refuse.
	Refuses bool `json:"refuses,omitempty"`
}

// Way is how a service could leave its host.
type Way string

const (
	WayLive    Way = "live"
	WayCold    Way = "cold"
	WayNone    Way = "no"
	WayUnknown Way = "unknown"
)

// Service is a service that is not a workload.
type Service struct {
	workerapi.Service
	Own  bool `json:"own,omitempty"`  // it is part of the host
	Kept bool `json:"kept,omitempty"` // it may go down with the host

	// Moves and the following fields are set only by Discover, and not for services with Own.

	Moves Way    `json:"moves,omitempty"`
	To    string `json:"to,omitempty"` // the host that would take it, or else the best of those that refuse
	// Why are the doctor's objections to a live move, and its warnings.
	Why []workerapi.Finding `json:"why,omitempty"`
	// Spec is the spec that would adopt the service under an unused name. It is nil if the service cannot be adopted.
	Spec *workload.Spec `json:"spec,omitempty"`
	// With has the workloads that must stay on one host with it, also those that are yet to be adopted. Set is the value of
	// SetLabel for all of them.
	With []string `json:"with,omitempty"`
	Set  string   `json:"set,omitempty"`
	Rank int      `json:"rank,omitempty"` // see Workload.Rank
}

// Adoptable reports whether drover adopt --all takes a service that Discover has found.
func (s Service) Adoptable() bool { return s.Spec != nil && !s.Kept }

// Names returns the names of the services whose Kept field equals kept. It omits the host's own services.
func (u Unmanaged) Names(kept bool) (names []string) {
	for _, s := range u.Services {
		if !s.Own && s.Kept == kept {
			names = append(names, s.Name)
		}
	}
	return names
}

// Reason names the services that would be lost with the host without an operator's consent, or says that the host did
// not list its services. Otherwise it has no code.
func (u Unmanaged) Reason() reason.Reason {
	if u.Unknown != "" {
		return reason.New(reason.ServicesUnknown, "what else runs on %s is not known: %s", u.Host, u.Unknown).
			WithCommand("wait until it has booted, or start or upgrade its worker; or let everything there go down with it from now on: drover host keep %s '*'", u.Host)
	}
	names := u.Names(false)
	if len(names) == 0 {
		return reason.Reason{}
	}
	const most = 20
	list := strings.Join(names[:min(most, len(names))], ", ")
	if len(names) > most {
		list += fmt.Sprintf(" and %d more", len(names)-most)
	}
	return reason.New(reason.ServicesUnmanaged, "%s would end with %s, and drover does not manage that", list, u.Host).
		WithCommand("drover adopt --all --host %s; or name what may go down with it: drover host keep %[1]s SERVICE", u.Host)
}

// RefuseUnmanaged returns an error that names the hosts whose unmanaged services forbid taking them down, or nil.
func RefuseUnmanaged(all []Unmanaged) error {
	var texts []string
	var first reason.Reason
	for _, u := range slices.Backward(all) {
		if u.Refuses {
			first = u.Reason()
			texts = slices.Insert(texts, 0, first.Text)
		}
	}
	switch first.Code {
	case "":
		return nil
	case reason.ServicesUnknown:
		return errs.New(errs.Unavailable, "%s", errs.List(texts)).WithNext("%s", first.Command)
	}
	return errs.New(errs.Refused, "%s", errs.List(texts)).WithNext("%s", first.Command)
}

// UnmanagedRules say which services matter when a host goes down. The lists hold patterns; see MatchesService.
type UnmanagedRules struct {
	// Refuse makes drains, maintenances and stop checks refuse a host with a service that is neither its own nor kept.
	Refuse bool `json:"refuse"`
	// Own matches further services, besides Builtin, that count as part of every host. NotOwn lists exceptions to both.
	Own    []string `json:"own,omitempty"`
	NotOwn []string `json:"not_own,omitempty"`
	// Builtin is the leader's built-in list of services that are part of a host. Kept lists, by host, the services that
	// may go down with it. Both are filled in for replies; the record's copy of the rules has neither.
	Builtin []string            `json:"builtin,omitempty"`
	Kept    map[string][]string `json:"kept,omitempty"`
}

// MatchesService reports whether one of the patterns names a service. The syntax is that of path.Match, and a unit's
// ".service" or a program's port may be left out.
func MatchesService(patterns []string, s workerapi.Service) bool {
	name := strings.ReplaceAll(s.Name, "/", "\x00") // so that * also matches a slash
	short := strings.TrimSuffix(name, ".service")
	if i := strings.LastIndex(name, ":"); s.Kind == workerapi.ServiceProgram && i >= 0 {
		short = name[:i]
	}
	return slices.ContainsFunc(patterns, func(p string) bool {
		whole, _ := path.Match(p, name)
		part, _ := path.Match(p, short)
		return whole || part || p == s.Name
	})
}

// UnmanagedChange changes the rules.
type UnmanagedChange struct {
	Refuse *bool `json:"refuse,omitempty"`
	// Hosts selects the lists that the patterns in Add and Remove change: the services that may go down with each named
	// host or, if Hosts is empty, the services that count as part of every host.
	Hosts  []string `json:"hosts,omitempty" drover:"host"`
	Add    []string `json:"add,omitempty"`
	Remove []string `json:"remove,omitempty"`
}

// MaxPatterns is how many patterns one list of the rules has at most.
const MaxPatterns = 256

// Check validates the change.
func (c UnmanagedChange) Check() error {
	for _, p := range slices.Concat(c.Add, c.Remove) {
		if _, err := path.Match(p, ""); err != nil || p == "" || len(p) > 255 {
			return errs.New(errs.Invalid, "%.80q is neither a service's name nor a pattern such as 'backup-*'", p).WithNext("drover discover lists the names")
		}
		if slices.Contains(c.Add, p) && slices.Contains(c.Remove, p) {
			return errs.New(errs.Invalid, "%s is both added and removed", p)
		}
	}
	return nil
}
