package main

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/coordinator/operation"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// namesProject reports whether an adoption has none of the flags that select one tree, or that apply only to one.
func namesProject(cmd *cobra.Command) bool {
	return !slices.ContainsFunc([]string{"pid", "cgroup", "unit", "container", "volume", "no-find-volumes", "job"}, cmd.Flags().Changed)
}

// composeProject is a compose project on one host.
type composeProject struct {
	name, host string
	members    []api.Workload
	fresh      []api.Service // its running containers that are no workloads
}

// findProject returns a project, on a host or on the only one that has it.
func findProject(ctx context.Context, c *cluster, name, host string) (composeProject, error) {
	q := api.UnmanagedQuery{Project: name}
	if host != "" {
		q.Hosts = []string{c.HostName(ctx, host)}
	}
	found, err := c.Discover(ctx, q)
	if err != nil {
		return composeProject{}, err
	}
	workloads, err := c.Workloads(ctx)
	if err != nil {
		return composeProject{}, err
	}
	var p composeProject
	var hosts []string
	for _, u := range found {
		here := composeProject{name: name, host: u.Host, members: operation.ProjectMembers(workloads, name, u.Host)}
		here.fresh = slices.DeleteFunc(u.Services, func(s api.Service) bool {
			return s.Project != name || s.Spec == nil || slices.ContainsFunc(here.members, func(w api.Workload) bool { return w.Spec.Find == s.Find })
		})
		if len(here.members)+len(here.fresh) > 0 {
			p, hosts = here, append(hosts, u.Host)
		}
	}
	moved := slices.IndexFunc(workloads, func(w api.Workload) bool { return w.Project() == name })
	switch {
	case len(hosts) > 1:
		return p, errs.New(errs.Invalid, "a compose project %s runs on several hosts: %s", name, errs.List(hosts)).WithNext("add --host %s, or another of them", hosts[0])
	case len(hosts) == 1:
		return p, nil
	case allKnown(found) != nil:
		return p, allKnown(found)
	case moved >= 0:
		return composeProject{name: name, host: workloads[moved].Owner, members: operation.ProjectMembers(workloads, name, workloads[moved].Owner)}, nil
	}
	return p, errs.New(errs.NotFound, "no compose project %s runs on %s", name, cmp.Or(host, "any host")).
		WithNext("`docker compose ls` lists the names of a host's projects; select any other program by exactly one of --pid, --cgroup, --unit and --container")
}

// bestForAddress returns the service that other machines most likely reach at an address, and whether it publishes a port
// there. all is not empty.
func bestForAddress(all []api.Service, address string) (best api.Service, publishes bool) {
	const anyPort, webPort, ownPort = 2, 3, 4
	prefix, _ := netip.ParsePrefix(address) // a cluster network chooses one later
	rank := func(s api.Service) int {
		n := min(1, len(s.Ports))
		for _, at := range s.Published {
			switch {
			case at.Addr() == prefix.Addr():
				n = ownPort
			case !at.Addr().IsUnspecified():
			case at.Port() == 80 || at.Port() == 443:
				n = max(n, webPort)
			default:
				n = max(n, anyPort)
			}
		}
		return n
	}
	best = slices.MaxFunc(all, func(a, b api.Service) int { return rank(a) - rank(b) })
	return best, rank(best) >= anyPort
}

// addressed returns the container that is to get the address of given, or "" if none is.
func (p composeProject) addressed(given workload.Spec) (string, error) {
	if given.Address+given.Network == "" || slices.ContainsFunc(p.members, func(w api.Workload) bool {
		return w.Spec.Network == given.Network && (given.Network != "" || w.Spec.Address == given.Address)
	}) {
		return "", nil
	}
	if len(p.fresh) > 0 {
		if best, publishes := bestForAddress(p.fresh, given.Address); publishes || len(p.members) == 0 {
			return best.Name, nil
		}
	}
	return "", errs.New(errs.Conflict, "project %s is adopted already, without that address", p.name).
		WithNext("drover release %s leaves it running; then repeat this command", "set/"+cmp.Or(p.members[0].SetName(), p.name))
}

// adoptProject adopts the running containers of a compose project. Each gets the rest of like too, and one its address.
func (a *app) adoptProject(ctx context.Context, c *cluster, name string, like api.RunRequest, spare netip.Addr) error {
	if name == "" {
		return errs.New(errs.Invalid, "the project's name is empty")
	}
	trial := like.Spec.Addressed(workload.Spec{})
	trial.Name, trial.Kind, trial.Find.Container, trial.FindVolumes = "project", workload.Adopt, "docker:project", true
	if err := trial.Validate(); err != nil {
		return err
	}
	p, err := findProject(ctx, c, name, like.Host)
	if err != nil {
		return err
	}
	addressed, err := p.addressed(like.Spec)
	if err != nil {
		return err
	}
	req := api.AdoptRequest{Projects: []api.WholeProject{{Name: name, Host: p.host, Labels: like.Labels}}}
	for _, s := range p.fresh {
		one := like
		s.Spec.Address = trial.Address
		if s.Name != addressed {
			s.Spec.Address, one.Spec.Network, one.Spec.Link, one.Spec.Publish = "", "", "", nil
		}
		req.Services = append(req.Services, operation.Adoptee(one, p.host, s))
	}
	o, err := a.adopt(ctx, c, req, like, spare)
	if err != nil {
		return p.notWhole(o, err)
	}
	all, err := c.Workloads(context.WithoutCancel(ctx))
	members := operation.ProjectMembers(all, name, p.host)
	if len(members) == 0 {
		return cmp.Or(err, noSuch("set", name))
	}
	return a.Show(render.Set(api.SetNamed(all, members[0].SetName())))
}

// notWhole returns the error of a project's adoption, which names the first container that has failed.
func (p composeProject) notWhole(o api.Operation, failed error) error {
	for _, r := range o.Results() {
		i := slices.IndexFunc(p.fresh, func(s api.Service) bool { return s.Spec.Name == r.Name })
		if r.Failure == nil || i < 0 || o.State != api.OperationFailed {
			continue
		}
		err := r.Failure.Err()
		fix := cmp.Or(errs.NextOf(err), "fix that")
		if errs.Has(err, errs.NeedsVolume) {
			container := strings.TrimPrefix(p.fresh[i].Name, "docker:")
			fix += fmt.Sprintf(", added to `drover adopt %s --container docker:%s --host %s --fallback cold`", r.Name, container, p.host)
		}
		return errs.New(errs.KindOf(err), "project %s is not adopted as a whole: %w", p.name, err).WithNext("%s; then repeat this command", fix)
	}
	return failed
}
