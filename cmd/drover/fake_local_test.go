package main

import (
	"context"
	"fmt"
	"slices"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

// Local finds a little of each sort on beta, very many files on alpha, and nothing on gamma.
func (f *fake) Local(_ context.Context, host string) (api.Local, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, err := f.host(host); err != nil {
		return api.Local{}, err
	}
	file := func(name string, bytes int64, fate workerapi.Fate, why string) workerapi.LocalItem {
		return workerapi.LocalItem{Kind: workerapi.LocalFile, Name: name, Bytes: bytes, Fate: fate, Why: why}
	}
	out := api.Local{Host: host}
	switch host {
	case "alpha":
		for i := range 500 {
			out.Items = append(out.Items,
				api.LocalItem{LocalItem: file(fmt.Sprint("/opt/", i), 1000, workerapi.Unclaimed, ""), OnlyHere: true},
				api.LocalItem{Kind: workerapi.LocalPackage, Name: fmt.Sprint("lib", i), Fate: workerapi.Unclaimed, OnlyHere: true})
		}
	case "beta":
		out.Silent = []string{"delta"}
		out.Items = []api.LocalItem{
			{LocalItem: file("/srv/media", 5e9, workerapi.Undecided, "no service uses it"), OnlyHere: true, NeedsDecision: true},
			{Kind: workerapi.LocalAccount, Name: "bob", Fate: workerapi.Unclaimed, OnlyHere: true, NeedsDecision: true},
			{LocalItem: file("/var/lib/shop", 2e6, workerapi.Follows, "shop changes it"), OnlyHere: true},
			{LocalItem: file("/etc/motd", 20, workerapi.Unclaimed, ""), Elsewhere: "alpha"},
			{LocalItem: file("/etc/hostname", 5, workerapi.Identity, "")},
		}
	}
	for i, item := range out.Items {
		if slices.Contains(f.decisions.Stay, item.Name) {
			out.Items[i] = api.LocalItem{LocalItem: item.LocalItem}
			out.Items[i].Fate = workerapi.Left
			out.Left.Add(item)
		} else if item.OnlyHere {
			out.OnlyHere.Add(item)
		}
	}
	return out, nil
}

func (f *fake) LocalSummary(ctx context.Context, host string) (api.LocalSummary, error) {
	local, err := f.Local(ctx, host)
	return local.LocalSummary, err
}

func (f *fake) Decide(_ context.Context, _ string, c api.DecisionChange) (workerapi.LocalDecisions, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	isNamed := func(name string) bool { return slices.Contains(c.All(), name) }
	f.decisions.Stay = append(slices.DeleteFunc(slices.Clone(f.decisions.Stay), isNamed), c.Stay...)
	f.decisions.Take = append(slices.DeleteFunc(slices.Clone(f.decisions.Take), isNamed), c.Take...)
	return f.decisions, nil
}
