package main

import (
	"context"
	"slices"

	"drover/coordinator/api"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Unmanaged finds services on beta, and none on alpha. gamma cannot tell.
func (f *fake) Unmanaged(_ context.Context, q api.UnmanagedQuery) (all []api.Unmanaged, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(q.Hosts) == 0 {
		q.Hosts = []string{"alpha", "beta", "gamma"}
	}
	for _, host := range q.Hosts {
		if _, err := f.host(host); err != nil {
			return nil, err
		}
		u := api.Unmanaged{Host: host}
		if host == "gamma" {
			u.Unknown = "its older release of drover cannot tell"
		}
		for _, name := range []string{"exim4", "nginx", "shop"} {
			s := api.Service{Service: workerapi.Service{Name: name + ".service", Kind: workerapi.ServiceUnit, Pid: 7, Find: workload.Find{Unit: name + ".service"}}}
			if _, adopted := f.workloads[name]; host == "beta" && !adopted {
				s.Kept = api.MatchesService(f.rules.Kept[host], s.Service)
				u.Services = append(u.Services, s)
			}
		}
		all = append(all, u)
	}
	return all, nil
}

// Discover ties nginx and shop to each other and to the workload web.
func (f *fake) Discover(ctx context.Context, q api.UnmanagedQuery) ([]api.Unmanaged, error) {
	all, err := f.Unmanaged(ctx, q)
	for _, u := range all {
		for i := range u.Services {
			s := &u.Services[i]
			s.Spec, s.Moves = &workload.Spec{Name: nameFor(s.Find), Kind: workload.Adopt, Find: s.Find}, api.WayLive
			if s.Spec.Name == "exim4" {
				s.Moves, s.Why = api.WayNone, []workerapi.Finding{{Check: "unit", Host: "alpha", Verdict: workerapi.NoGo, Detail: "it runs here", Mend: "stop it"}}
			} else {
				s.Set, s.With = "nginx", slices.DeleteFunc([]string{"nginx", "shop", "web"}, func(name string) bool { return name == s.Spec.Name })
			}
		}
	}
	return all, err
}

func (f *fake) UnmanagedRules(ctx context.Context) (api.UnmanagedRules, error) {
	return f.ChangeUnmanaged(ctx, api.UnmanagedChange{})
}

func (f *fake) ChangeUnmanaged(_ context.Context, c api.UnmanagedChange) (api.UnmanagedRules, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if c.Refuse != nil {
		f.rules.Refuse = *c.Refuse
	}
	if len(c.Hosts) == 0 {
		f.rules.Own, f.rules.NotOwn = slices.Concat(f.rules.Own, c.Add), slices.Concat(f.rules.NotOwn, c.Remove)
	}
	for _, host := range c.Hosts {
		kept := slices.DeleteFunc(slices.Concat(f.rules.Kept[host], c.Add), func(p string) bool { return slices.Contains(c.Remove, p) })
		f.rules.Kept = map[string][]string{host: kept}
	}
	return f.rules, nil
}
