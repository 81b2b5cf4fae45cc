package operation

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/labels"
	"drover/internal/model/workload"
)

// Adoptions returns the request that adopts all adoptable services that were found. Each gets the rest of like too, and
// a container of a compose project the fallback for those.
func Adoptions(found []api.Unmanaged, like api.RunRequest, projectFallback workload.Fallback) (req api.AdoptRequest) {
	for _, u := range found {
		var projects []string
		for _, s := range u.Services {
			if !s.Adoptable() {
				continue
			}
			one := like
			if s.Project != "" {
				one.Spec.Fallback = projectFallback
				projects = append(projects, s.Project)
			}
			req.Services = append(req.Services, Adoptee(one, u.Host, s))
		}
		for _, project := range slices.Compact(slices.Sorted(slices.Values(projects))) {
			if !slices.ContainsFunc(u.Services, func(s api.Service) bool { return s.Project == project && !s.Adoptable() }) {
				req.Projects = append(req.Projects, api.WholeProject{Name: project, Host: u.Host})
			}
		}
	}
	return req
}

// Adoptee returns what adopts one service that was found on a host, as a member of its set, with the rest of req.
func Adoptee(req api.RunRequest, host string, s api.Service) api.Adoptee {
	req.Host = host
	req.Rank = s.Rank
	req.Spec.Name, req.Spec.Kind, req.Spec.Address = s.Spec.Name, s.Spec.Kind, s.Spec.Address
	req.Spec.Find, req.Spec.FindVolumes = s.Spec.Find, s.Spec.FindVolumes
	if !req.Spec.Traits().Supervised { // nothing knows how to start it
		req.Spec.Fallback = ""
	}
	if s.Set != "" {
		req.Labels = labels.Set{api.SetLabel: s.Set}.With(req.Labels)
	}
	return api.Adoptee{RunRequest: req, With: s.With, Project: s.Project}
}

// ProjectMembers returns the workloads of a compose project on a host.
func ProjectMembers(all []api.Workload, project, host string) []api.Workload {
	return slices.DeleteFunc(slices.Clone(all), func(w api.Workload) bool {
		return w.Owner != host || cmp.Or(w.Status.ProjectName(), w.Project()) != project
	})
}

func checkAdopt(ctx context.Context, j *job) error {
	req := j.req.Adopt
	for _, s := range req.Services {
		if s.Spec.Kind != workload.Adopt {
			return errs.New(errs.Invalid, "%.80q is not a service to adopt", s.Spec.Name)
		}
		if err := cmp.Or(s.Spec.Addressed(workload.Spec{}).Validate(), s.Labels.Check()); err != nil {
			return err
		}
		j.work.Members = append(j.work.Members, record.Before{Name: s.Spec.Name})
	}
	switch {
	case len(req.Services)+len(req.Projects) == 0:
		return errs.New(errs.Invalid, "no service is chosen")
	case len(req.Projects) == 1 && !slices.ContainsFunc(req.Services, func(s api.Adoptee) bool { return s.Project != req.Projects[0].Name }):
		j.actOn(api.Subject{Name: "project " + req.Projects[0].Name})
	case len(req.Services) == 1:
		j.actOn(api.Subject{Kind: api.KindWorkload, Name: req.Services[0].Spec.Name})
	default:
		j.actOn(several(len(req.Services)))
	}
	if len(req.Services) < 2 { // the call checks its address before it changes anything
		return nil
	}
	all, err := j.calls.Workloads(ctx)
	return cmp.Or(err, checkAddresses(all, req.Services))
}

// checkAddresses refuses an address that two services would have.
func checkAddresses(all []api.Workload, adoptees []api.Adoptee) error {
	holders := map[netip.Addr]string{}
	for _, w := range all {
		if address, err := netip.ParsePrefix(w.Spec.Address); err == nil && w.HasTree() {
			holders[address.Addr()] = w.Name
		}
	}
	for _, s := range adoptees {
		address, err := netip.ParsePrefix(s.Spec.Address)
		if err != nil {
			continue // it gets none, or one of a cluster network
		}
		if other := holders[address.Addr()]; other != "" && other != s.Spec.Name {
			return errs.New(errs.Conflict, "%s and %s cannot both have the address %s; nothing was adopted", other, s.Spec.Name, address.Addr()).
				WithCause(errs.AddressTaken, other).WithNext("give each its own; in a set, the address of one member serves all")
		}
		holders[address.Addr()] = s.Spec.Name
	}
	return nil
}

// adopt adopts each service. One that fails does not stop the others, but its compose project is then not whole.
func adopt(ctx context.Context, j *job) error {
	req := j.req.Adopt
	isLone := len(req.Services) == 1 && len(req.Projects) == 0
	var failures []error
	for _, s := range req.Services {
		if ctx.Err() != nil {
			break
		}
		if !isLone {
			j.doing("adopting %s on %s", s.Spec.Name, s.Host)
		}
		var w api.Workload
		err := j.step(ctx, func() (err error) {
			w, err = j.adoptOne(ctx, s)
			return err
		})
		j.reportOn(s.Spec.Name, w, err)
		if err != nil {
			failures = append(failures, err)
			req.Projects = slices.DeleteFunc(slices.Clone(req.Projects), func(p api.WholeProject) bool { return p.Name == s.Project && p.Host == s.Host })
		}
	}
	var unmarked error
	for _, p := range req.Projects {
		unmarked = cmp.Or(unmarked, j.step(ctx, func() error { return j.markWhole(ctx, p) }))
	}
	switch {
	case isLone && len(failures) > 0:
		return failures[0]
	case ctx.Err() != nil:
		return errs.New(errs.Failed, "interrupted").WithNext("repeat the command to adopt the rest; drover release SERVICE undoes an adoption")
	case len(failures) > 0:
		return errs.New(errs.Failed, "%s could not be adopted", services(len(failures))).WithNext("fix what is said of each, and repeat the command")
	}
	return unmarked
}

func (j *job) adoptOne(ctx context.Context, s api.Adoptee) (api.Workload, error) {
	set := labels.Set{api.SetLabel: s.Labels[api.SetLabel]}
	for _, name := range s.With { // first, so that a repetition finds the set's name
		if w, err := j.calls.Workload(ctx, name); err == nil && w.SetName() == "" {
			if err := j.calls.Label(ctx, api.LabelRequest{Workloads: []string{name}, Set: set}); err != nil {
				return api.Workload{}, err
			}
		}
	}
	if _, unknown := j.calls.Workload(ctx, s.Spec.Name); j.isContinued && s.Spec.Find.Pid != 0 && unknown != nil {
		return api.Workload{}, errs.New(errs.Refused, "the leader has changed, and process %d may be another by now", s.Spec.Find.Pid).
			WithNext("check that, and repeat the command")
	}
	w, err := j.calls.Run(ctx, s.RunRequest)
	mayHaveJoined := s.Project != "" && s.Spec.Address == "" // a container joins its project by itself
	if err != nil && errs.KindOf(err) == errs.Conflict && (j.isContinued || mayHaveJoined) {
		there, _ := j.calls.Workload(ctx, s.Spec.Name) // without it, the conflict stands
		if there.Spec.Find == s.Spec.Find && there.Owner == s.Host {
			return there, nil
		}
	}
	return w, err
}

// markWhole labels the workloads of a compose project as adopted as a whole.
func (j *job) markWhole(ctx context.Context, p api.WholeProject) error {
	all, err := j.calls.Workloads(ctx)
	if err != nil {
		return err
	}
	var req api.LabelRequest
	set := ""
	for _, w := range ProjectMembers(all, p.Name, p.Host) {
		set = cmp.Or(set, w.SetName())
		req.Workloads = append(req.Workloads, w.Name)
	}
	req.Set = labels.Set{api.SetLabel: cmp.Or(set, p.Name), api.ProjectLabel: p.Name}.With(p.Labels)
	return j.calls.Label(ctx, req)
}
