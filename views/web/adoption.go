package web

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/operation"
	"drover/internal/errs"
	"drover/internal/model/workload"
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

// IsChosen reports whether a form has chosen one of the services. Some that it has chosen with them may be adopted by now.
func (c candidate) IsChosen(form url.Values) bool {
	if len(form) == 0 {
		return true
	}
	chosen := strings.Fields(strings.Join(form["service"], " "))
	return slices.ContainsFunc(strings.Fields(c.Key()), func(part string) bool { return slices.Contains(chosen, part) })
}

// discovery divides a host's unmanaged services as drover adopt --all does.
type discovery struct {
	Candidates []candidate
	Others     []api.Service
}

func discover(ctx context.Context, o order) (*discovery, error) {
	all, err := o.Discover(ctx, api.UnmanagedQuery{Hosts: []string{o.on.Name}})
	d := &discovery{}
	for _, u := range all {
		if u.Unknown != "" {
			return nil, errs.New(errs.Unavailable, "what runs on %s is not known: %s", u.Host, u.Unknown)
		}
		for _, s := range u.Services {
			switch i := slices.IndexFunc(d.Candidates, func(c candidate) bool { return c.Set == s.Set }); {
			case !s.Adoptable():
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

func askAdopt(ctx context.Context, o order, q *question) (err error) {
	q.Found, err = discover(ctx, o)
	return err
}

// adopt adopts what the form has chosen. It adopts nothing if a choice has changed since.
func adopt(ctx context.Context, o order) (string, error) {
	keys := slices.Compact(slices.Sorted(slices.Values(o.form["service"])))
	if len(keys) == 0 {
		return "", errs.New(errs.Invalid, "no service is chosen")
	}
	d, err := discover(ctx, o)
	if err != nil {
		return "", err
	}
	chosen := api.Unmanaged{Host: o.on.Name, Services: d.Others}
	for _, key := range keys {
		i := slices.IndexFunc(d.Candidates, func(c candidate) bool { return c.Key() == key })
		if i < 0 {
			return "", errs.New(errs.Conflict, "the unmanaged services of %s have changed since the form was shown", o.on.Name).WithNext("choose again")
		}
		for _, s := range d.Candidates[i].Services {
			s.Spec.Address = o.field("address-" + s.Spec.Name)
			chosen.Services = append(chosen.Services, s)
		}
	}
	adoptions := operation.Adoptions([]api.Unmanaged{chosen}, api.RunRequest{}, workload.MoveCold)
	return o.submit(ctx, api.OperationRequest{Verb: api.VerbAdopt, Adopt: adoptions})
}

func askPrepare(ctx context.Context, o order, q *question) error {
	q.Missing = &api.Preparation{}
	return o.Prepare(ctx, o.on.Name, api.PrepareRequest{DryRun: true}, func(now api.Preparation) error {
		if now.Doing == "" {
			*q.Missing = now
		}
		return nil
	})
}
