package services

import (
	"testing"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

func TestWhatARemovalWouldLose(t *testing.T) {
	type item = workerapi.LocalItem
	file := func(fate workerapi.Fate, sum string, earlier ...string) item {
		return item{Kind: workerapi.LocalFile, Name: "/srv", Fate: fate, Sum: sum, Earlier: earlier, Files: 1, Services: []string{"web"}}
	}
	unclaimed := file(workerapi.Unclaimed, "1")
	for name, c := range map[string]struct {
		own, other    item
		running       string
		onlyHere, ask bool
	}{
		"nobody else has it":            {own: unclaimed, onlyHere: true, ask: true},
		"another has the same":          {own: unclaimed, other: unclaimed},
		"another has a later version":   {own: unclaimed, other: file(workerapi.Follows, "3", "2", "1")},
		"another has an earlier one":    {own: file(workerapi.Unclaimed, "2", "1"), other: unclaimed, onlyHere: true, ask: true},
		"the other copy may be lost":    {own: unclaimed, other: file(workerapi.Left, "1"), onlyHere: true, ask: true},
		"the other copy is outdated":    {own: unclaimed, other: file(workerapi.Outdated, "1"), onlyHere: true, ask: true},
		"neither knows its content":     {own: file(workerapi.Unclaimed, ""), other: file(workerapi.Unclaimed, ""), onlyHere: true, ask: true},
		"another only remembers it":     {own: unclaimed, other: item{Kind: workerapi.LocalFile, Name: "/srv", Earlier: []string{"1"}}, onlyHere: true, ask: true},
		"another version of a package":  {own: item{Kind: workerapi.LocalPackage, Name: "jq", Sum: "1.7"}, other: item{Kind: workerapi.LocalPackage, Name: "jq", Sum: "1.8"}},
		"a job has the name":            {own: unclaimed, other: item{Kind: workerapi.LocalJob, Name: "/srv", Sum: "1"}, onlyHere: true, ask: true},
		"a service would take it":       {own: unclaimed, running: "db", onlyHere: true},
		"its service runs":              {own: file(workerapi.Follows, "1"), running: "web", onlyHere: true},
		"its service does not run":      {own: file(workerapi.Follows, "1"), running: "db", onlyHere: true, ask: true},
		"it is too large":               {own: file(workerapi.Undecided, "1"), running: "web", onlyHere: true, ask: true},
		"it is too large, but a copy":   {own: file(workerapi.Undecided, "1"), other: unclaimed, running: "web", ask: true},
		"it has a later release's fate": {own: file("new", "1"), running: "web", onlyHere: true, ask: true},
		"it is the host's own":          {own: file(workerapi.Identity, "1")},
		"it was left":                   {own: file(workerapi.Left, "1")},
		"it is outdated":                {own: file(workerapi.Outdated, "1")},
	} {
		items := []api.LocalItem{{LocalItem: c.own}}
		noteCopies(items, "beta", []api.LocalItem{{LocalItem: c.other}})
		var running []string
		if c.running != "" {
			running = []string{c.running}
		}
		if got := conclude("alpha", items, running).Items[0]; got.OnlyHere != c.onlyHere || got.NeedsDecision != c.ask {
			t.Errorf("%s: only here is %t, and needs a decision is %t", name, got.OnlyHere, got.NeedsDecision)
		}
	}
}

func TestACopyInADirectoryThatStaysDoesNotCount(t *testing.T) {
	photos := api.LocalItem{Kind: workerapi.LocalFile, Name: "/srv/photos", Fate: workerapi.Unclaimed, Sum: "1", Files: 1}
	for dir, want := range map[string]string{"/srv": "", "/srv/photos": "", "/srv/photo": "beta"} {
		items := []api.LocalItem{photos}
		noteCopies(items, "beta", []api.LocalItem{{Kind: workerapi.LocalFile, Name: dir, Fate: workerapi.Left}, photos})
		if items[0].Elsewhere != want {
			t.Errorf("if %s stays on beta, it exists on %q", dir, items[0].Elsewhere)
		}
	}
}
