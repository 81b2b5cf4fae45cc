package web

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// candidate is what is adopted as one: a service, or the members of a set.
type candidate struct {
	Set      string
	Services []api.Service
}

// Key says what a form has confirmed: these services, under these names.
func (c candidate) Key() string {
	var parts []string
	for _, s := range c.Services {
		parts = append(parts, fmt.Sprintf("%+q=%s", s.Name, s.Spec.Name))
	}
	slices.Sort(parts)
	return strings.Join(parts, " ")
}

// discovery divides a host's unmanaged services as drover adopt --all does.
type discovery struct {
	Candidates []candidate
	Others     []api.Service
}

func discover(ctx context.Context, o order) (*discovery, error) {
	all, err := o.Discover(ctx, api.UnmanagedQuery{Hosts: []string{o.name}})
	d := &discovery{}
	for _, u := range all {
		if u.Unknown != "" {
			return nil, errs.New(errs.Unavailable, "what runs on %s is not known: %s", u.Host, u.Unknown)
		}
		for _, s := range u.Services {
			switch i := slices.IndexFunc(d.Candidates, func(c candidate) bool { return c.Set == s.Set }); {
			case s.Spec == nil || s.Kept:
				d.Others = append(d.Others, s)
			case s.Set != "" && i >= 0:
				d.Candidates[i].Services = append(d.Candidates[i].Services, s)
			default:
				d.Candidates = append(d.Candidates, candidate{s.Set, []api.Service{s}})
			}
		}
	}
	return d, err
}

// adopt adopts what the form has chosen. It adopts nothing if a choice has changed since, or an address is invalid.
func adopt(ctx context.Context, o order, orders orders, notes io.Writer) error {
	keys := slices.Compact(slices.Sorted(slices.Values(o.form["service"])))
	if len(keys) == 0 {
		return errs.New(errs.Invalid, "no service is chosen")
	}
	fmt.Fprintln(notes, "examining the services of", o.name)
	d, err := discover(ctx, o)
	if err != nil {
		return err
	}
	chosen := api.Unmanaged{Host: o.name, Services: d.Others}
	for _, key := range keys {
		i := slices.IndexFunc(d.Candidates, func(c candidate) bool { return c.Key() == key })
		if i < 0 {
			return errs.New(errs.Conflict, "the unmanaged services of %s have changed, and nothing was adopted", o.name).WithNext("choose again")
		}
		for _, s := range d.Candidates[i].Services {
			s.Spec.Address = o.field("address-" + s.Spec.Name)
			if err := s.Spec.Validate(); err != nil {
				return err
			}
			chosen.Services = append(chosen.Services, s)
		}
	}
	return orders.Adopt(ctx, chosen, notes)
}
