package moves

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

func TestTwoHostsAreDrainedByLabelAndGetTheirWorkloadsBack(t *testing.T) {
	g := newGround(t, cluster.Options{Workers: []string{"alpha", "beta", "gamma"}}).remember(t)
	homes := []string{"alpha", "alpha", "alpha", "beta"}
	all := append(g.several(t, "alpha", 3), g.start(t, "other", "beta", 3, small))
	g.Do(t, "label", "host", "alpha", "beta", "rack=a1")
	g.Do(t, "group", "set", "pair", "--apart", "host", "--moving", "1", "--add", "counter-0,other")
	a := g.Ask(t, "ok-to-stop", "-l", "rack=a1", "--json")
	var before api.StopReport
	if json.Unmarshal([]byte(a.Out), &before) != nil || !a.Is(errs.Refused) || !slices.ContainsFunc(before.Reasons, func(r reason.Reason) bool {
		return r.Code == reason.HostInUse && strings.Contains(r.Text, "other") && strings.Contains(r.Text, "beta")
	}) {
		t.Errorf("before the drain: %s", a)
	}
	t.Log(g.Do(t, "drain", "-l", "rack=a1", "--dry-run"))
	t.Log(g.Do(t, "drain", "-l", "rack=a1", "--probation", "100ms"))
	for _, s := range all {
		s.lives(t, "gamma")
	}
	g.Do(t, "ok-to-stop", "-l", "rack=a1")

	dry := fixture.Decode[api.DrainReport](t, g.Cluster, "return", "alpha", "beta", "--dry-run")
	if f := dry.Forecast; f == nil || f.Moves != len(all) || !f.PauseMeasured {
		t.Errorf("a dry run says %+v, %+v", dry, f)
	}
	t.Log(g.Do(t, "return", "alpha", "beta", "--probation", "100ms"))
	for i, s := range all {
		s.lives(t, homes[i])
		s.end(t)
	}
	g.Do(t, "rm", "group/pair")
	g.nothingLeft(t, spare) // the coordinator had no connection to beta before
}
