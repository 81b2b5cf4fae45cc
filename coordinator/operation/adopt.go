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
	var all []api.Workload
	if len(req.Services) > 1 || j.req.Spare.IsValid() { // else the call checks its address before it changes anything
		var err error
		all, err = j.calls.Workloads(ctx)
		if err = cmp.Or(err, checkAddresses(all, req.Services)); err != nil {
			return err
		}
	}
	return j.checkHostAddresses(ctx, all)
}

// checkHostAddresses finds the service that gets its host's own address, if any.
func (j *job) checkHostAddresses(ctx context.Context, all []api.Workload) error {
	byHost, isAddressed := map[string][]workload.Spec{}, false
	for _, s := range j.req.Adopt.Services {
		byHost[s.Host] = append(byHost[s.Host], s.Spec)
	}
	for _, s := range j.req.Adopt.Services {
		isAddressed = isAddressed || s.Spec.Address != ""
		if j.req.Spare.IsValid() && slices.ContainsFunc(all, func(w api.Workload) bool { return w.Name == s.Spec.Name && w.HasTree() }) {
			return errs.New(errs.Conflict, "a service called %s exists already", s.Spec.Name).WithNext("choose another name")
		}
		if err := j.checkSpare(ctx, s.Host, s.Spec, byHost[s.Host]); err != nil {
			return err
		}
	}
	if j.req.Spare.IsValid() && isAddressed && j.work.Handover == nil { // without an address, the command is repeated
		return errNoSpareNeeded()
	}
	return nil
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
	var failed []string
	for _, s := range j.inOrder() {
		if ctx.Err() != nil {
			break
		}
		if !isLone {
			j.doing("adopting %s on %s", s.Spec.Name, s.Host)
		}
		var w api.Workload
		var err error
		if j.getsHostAddress(s) {
			w, err = j.adoptWithSpare(ctx, s, failed)
		} else {
			err = j.step(ctx, func() (err error) {
				w, err = j.adoptOne(ctx, s)
				return err
			})
		}
		j.reportOn(s.Spec.Name, w, err)
		if err != nil {
			failures, failed = append(failures, err), append(failed, s.Spec.Name)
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

func (j *job) getsHostAddress(s api.Adoptee) bool {
	return j.work.Handover != nil && j.work.Handover.Workload == s.Spec.Name
}

// inOrder returns the services to adopt. One that gets its host's address is last, so that an interruption leaves that alone.
func (j *job) inOrder() []api.Adoptee {
	all := slices.Clone(j.req.Adopt.Services)
	if i := slices.IndexFunc(all, j.getsHostAddress); i >= 0 {
		all = slices.Concat(all[:i], all[i+1:], all[i:i+1])
	}
	return all
}

// adoptWithSpare adopts the service that gets its host's address, unless another that is served there has failed.
func (j *job) adoptWithSpare(ctx context.Context, s api.Adoptee, failed []string) (api.Workload, error) {
	h := j.work.Handover
	if i := slices.IndexFunc(failed, func(name string) bool { return slices.Contains(h.Served, name) }); i >= 0 {
		return api.Workload{}, j.undoSpare(errs.New(errs.Refused, "%s is not adopted, and clients reach it at %s too", failed[i], h.Address.Addr()))
	}
	if err := j.handOver(ctx, func(ctx context.Context) error {
		_, err := j.adoptOne(ctx, s)
		return err
	}); err != nil {
		return api.Workload{}, err
	}
	return j.calls.Workload(j.lasting, s.Spec.Name)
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
