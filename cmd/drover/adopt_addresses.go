package main

import (
	"cmp"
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

// addresses is what --address gives the workloads of drover adopt --all.
type addresses struct {
	of map[string]string
	// sharers has, by a workload in of, the later ones that are given the same address. They join its set.
	sharers map[string][]string
}

func parseAddresses(list string) (addresses, error) {
	all, users := addresses{map[string]string{}, map[string][]string{}}, map[netip.Addr]string{}
	isNamed := map[string]bool{}
	for entry := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		name, text, _ := strings.Cut(strings.TrimSpace(entry), "=")
		address, err := netip.ParsePrefix(text)
		switch first := users[address.Addr()]; {
		case name == "" || err != nil:
			return all, errs.New(errs.Invalid, "--address %q is not SERVICE=ADDRESS/BITS, as --all needs it", entry).
				WithNext("write it like nginx=10.0.0.50/24; drover adopt --all --dry-run shows the names")
		case isNamed[name]:
			return all, errs.New(errs.Invalid, "--address names %s twice", name).WithNext("a service has one address")
		case first == "":
			all.of[name], users[address.Addr()] = address.String(), name
		case all.of[first] != address.String():
			return all, errs.New(errs.Invalid, "--address gives %s to both %s and %s, in different subnets", address.Addr(), first, name).
				WithNext("write it the same way for both")
		default:
			all.sharers[first] = append(all.sharers[first], name)
		}
		isNamed[name] = true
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
			specs[set], _ = bestForAddress(services, given.of[set])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(given.of)) {
		if s, ok := specs[name]; ok {
			s.Spec.Address = given.of[name]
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
		case w.Spec.Address != given.of[name]:
			return errs.New(errs.Conflict, "%s is adopted already, and does not have the address %s", name, given.of[name]).
				WithNext("drover update %s --address %s", w.Name, given.of[name])
		}
	}
	return given.joinSets(found, specs)
}

// joinSets puts the services that share an address, with the other members of their sets, into the set of the first.
func (given addresses) joinSets(found []api.Unmanaged, specs map[string]api.Service) error {
	for _, first := range slices.Sorted(maps.Keys(given.sharers)) {
		names := append([]string{first}, given.sharers[first]...)
		if !slices.ContainsFunc(names, func(name string) bool { return specs[name].Spec != nil }) {
			continue // the command is repeated
		}
		if !slices.ContainsFunc(found, func(u api.Unmanaged) bool { return joinSet(u.Services, names) }) {
			return errs.New(errs.Invalid, "%s cannot share an address: they must be units or containers of one host, which are adopted together", strings.Join(names, ", ")).
				WithNext("give it to one of them; then give all the same label drover/set")
		}
	}
	return nil
}

// joinSet makes one set of the named services of a host. It changes nothing and returns false unless the host has them all.
func joinSet(services []api.Service, names []string) bool {
	var sets []string
	for _, name := range names {
		i := slices.IndexFunc(services, func(s api.Service) bool { return s.Adoptable() && s.Spec.Name == name && s.Project == "" })
		if i < 0 {
			return false
		}
		sets = append(sets, cmp.Or(services[i].Set, name))
	}
	for i, s := range services {
		if s.Adoptable() && slices.Contains(sets, cmp.Or(s.Set, s.Spec.Name)) {
			services[i].Set = sets[0]
		}
	}
	return true
}
