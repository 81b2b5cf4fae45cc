package main

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/operation"
	"drover/internal/errs"
)

// addressFlag is --address of an adoption: one address, or for --all a list of WORKLOAD=ADDRESS to which each use adds.
type addressFlag string

func (f *addressFlag) String() string { return string(*f) }
func (f *addressFlag) Type() string   { return "string" }

func (f *addressFlag) Set(text string) error {
	if *f != "" && strings.Contains(string(*f)+text, "=") {
		text = string(*f) + "," + text
	}
	*f = addressFlag(text)
	return nil
}

// addresses has the address of each workload that drover adopt --all gives one.
type addresses map[string]string

func parseAddresses(list string) (addresses, error) {
	all, users := addresses{}, map[netip.Addr]string{}
	for entry := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		name, text, _ := strings.Cut(strings.TrimSpace(entry), "=")
		address, err := netip.ParsePrefix(text)
		switch {
		case name == "" || err != nil:
			return nil, errs.New(errs.Invalid, "--address %q is not SERVICE=ADDRESS/BITS, as --all needs it", entry).
				WithNext("write it like nginx=10.0.0.50/24; drover adopt --all --dry-run shows the names")
		case all[name] != "":
			return nil, errs.New(errs.Invalid, "--address names %s twice", name).WithNext("a service has one address")
		case users[address.Addr()] != "":
			return nil, errs.New(errs.Invalid, "--address gives %s to both %s and %s", address.Addr(), users[address.Addr()], name).
				WithNext("give each its own; in a set, only the member that other machines reach needs one")
		}
		all[name], users[address.Addr()] = address.String(), name
	}
	return all, nil
}

// assign puts each address into the spec of its service. It fails if a name is neither that of a service to adopt, nor
// that of a workload that has the address already.
func (given addresses) assign(ctx context.Context, c *cluster, found []api.Unmanaged) error {
	specs, projects := map[string]api.Service{}, map[string][]api.Service{}
	for _, u := range found {
		for _, s := range u.Services {
			if s.Adoptable() {
				specs[s.Spec.Name] = s
			}
			if s.Adoptable() && s.Project != "" {
				projects[s.Set] = append(projects[s.Set], s)
			}
		}
	}
	for set, services := range projects {
		if specs[set].Spec == nil {
			specs[set], _ = bestForAddress(services, given[set])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if s, ok := specs[name]; ok {
			s.Spec.Address = given[name]
			if err := s.Spec.Validate(); err != nil {
				return err
			}
			continue
		}
		switch w, err := operation.FindMember(ctx, c, name, false); {
		case errs.KindOf(err) == errs.NotFound:
			return errs.New(errs.NotFound, "--address names %s, but no service would be adopted under that name", name).
				WithNext("drover adopt --all --dry-run shows the names")
		case err != nil:
			return err
		case w.Spec.Address != given[name]:
			return errs.New(errs.Conflict, "%s is adopted already, and does not have the address %s", name, given[name]).
				WithNext("drover update %s --address %s", w.Name, given[name])
		}
	}
	return nil
}
