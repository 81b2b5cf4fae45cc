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

func TestACommandAsksForWhatItsWordsSay(t *testing.T) {
	withTypist(t, func(f *fake) api.Coordinator { return echoing{fake: f} }, func(ty typist) {
		for _, c := range []struct{ line, has string }{
			{"list --host delta", `"lost"`},
			{"ps", `"web"`},
			{"ls host", `"gamma"`},
			{"list networks", "inner"},
			{"show network/inner", `"name":"inner"`},
			{"rm service/web --force", "/srv/web"},
			{"rm host/delta --off delta", `["lost"]`},
			{"rm network/inner", "asked for"},
			{"rm group/front", "true"},
			{"rm operator/alice", "removed"},
			{"migrate web --to beta --fallback cold", "auto"},
			{"drain alpha --fallback fail --start-within 7s", `live\",7000000000`},
			{"apply - < {name: p, start_within: 7s, migrations: [{workload: web, to: beta, options: {fallback: cold}}]}", `auto\",7000000000`},
			{"apply - < {name: p, deadline: 7s, migrations: [{workload: web, to: beta, options: {mode: auto}}]}", `auto\",7000000000`},
		} {
			line, in, _ := strings.Cut(c.line, " < ")
			code, got := ty.typed(in, strings.Fields(line+" --json")...)
			if code == errs.Invalid.ExitCode() || !strings.Contains(got, c.has) {
				t.Errorf("%s ends with %d and %.300s", c.line, code, got)
			}
		}
	})
}
