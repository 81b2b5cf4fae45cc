package main

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// echoing is a cluster that refuses orders, and says what each was.
type echoing struct {
	*fake
}

func echo(order ...any) error {
	text, _ := json.Marshal(order)
	return errs.New(errs.Refused, "asked for %s", text)
}

func (echoing) Migrate(_ context.Context, r api.MigrateRequest) (api.Migration, error) {
	return api.Migration{}, echo(r.Options.Mode)
}

func (echoing) Drain(_ context.Context, r api.DrainRequest) (api.DrainReport, error) {
	return api.DrainReport{}, echo(r.Options.Mode, r.Deadline)
}

func (echoing) Apply(_ context.Context, s api.PlanSpec) (api.Plan, error) {
	return api.Plan{}, echo(s.Migrations[0].Options.Mode, s.Deadline)
}

func (echoing) SetGroup(_ context.Context, g api.GroupChange) (api.WorkloadGroup, error) {
	return api.WorkloadGroup{}, echo(g.Name, g.Dissolve)
}

func (echoing) RemoveNetwork(_ context.Context, name string) error { return echo("network", name) }

func (echoing) Networks(context.Context) ([]api.Network, error) {
	all := make([]api.Network, 1)
	all[0].Name = "inner"
	return all, nil
}

func TestANewSpellingDoesWhatItsOlderOneDoes(t *testing.T) {
	withTypist(t, func(f *fake) api.Coordinator { return echoing{fake: f} }, func(ty typist) {
		run := func(line string) (int, string) {
			line, in, _ := strings.Cut(line, " < ")
			return ty.typed(in, strings.Fields(line+" --json")...)
		}
		for _, c := range []struct{ older, now, has string }{
			{"workloads --host delta", "list --host delta", `"lost"`},
			{"ps", "list services", `"web"`},
			{"hosts -l a=b", "list hosts -l a=b", "[]"},
			{"hosts", "ls host", `"gamma"`},
			{"migrations nobody", "list moves nobody", "nobody"},
			{"plans", "list plans", "drain-delta"},
			{"groups", "list groups", "["},
			{"networks", "list networks", "inner"},
			{"drills nobody", "list drills nobody", "nobody"},
			{"points web", "list points web", "points"},
			{"plan show drain-delta", "show plan/drain-delta", "drain-delta"},
			{"plan watch drain-delta", "watch plan/drain-delta", "drain-delta"},
			{"show workload/web", "show service/web", `"web"`},
			{"show inner", "show network/inner", `"name":"inner"`},
			{"rm web --force", "rm service/web --force", "/srv/web"},
			{"host rm gamma", "rm host/gamma", "removed"},
			{"host rm delta --off", "rm host/delta --off delta", `["lost"]`},
			{"cluster remove c2 --yes", "rm coordinator/c2 --yes", `"c1"`},
			{"network rm inner", "rm network/inner", "asked for"},
			{"group rm front", "rm group/front", "true"},
			{"operator remove alice", "rm operator/alice", "removed"},
			{"operator list", "list operators", "alice"},
			{"migrate web --to beta --mode auto", "migrate web --to beta --fallback cold", "auto"},
			{"drain alpha --mode live --deadline 7s", "drain alpha --fallback fail --start-within 7s", "7000000000"},
			{
				"apply - < {name: p, deadline: 7s, migrations: [{workload: web, to: beta, options: {mode: auto}}]}",
				"apply - < {name: p, start_within: 7s, migrations: [{workload: web, to: beta, options: {fallback: cold}}]}", "7000000000",
			},
		} {
			wantCode, want := run(c.older)
			if code, got := run(c.now); code != wantCode || got != want || code == errs.Invalid.ExitCode() || !strings.Contains(got, c.has) {
				t.Errorf("%s ends with %d and %.300s\n%s with %d and %.300s", c.now, code, got, c.older, wantCode, want)
			}
		}
	})
}
