package moves

import (
	"strings"
	"testing"

	"drover/coordinator/api"
)

func TestTwoHostsAreDrainedByLabelAndGetTheirWorkloadsBack(t *testing.T) {
	g := newGround(t, []string{"ceres"}, "alpha", "beta", "gamma")
	homes := []string{"alpha", "alpha", "alpha", "beta"}
	all := append(g.several(t, "alpha", 3), g.start(t, "other", "beta", 3, small))
	g.drover(t, "label", "host", "alpha", "beta", "rack=a1")
	g.drover(t, "group", "set", "pair", "--apart", "host", "--moving", "1", "--add", "counter-0,other")
	if out, err := g.Drover(t.Context(), "ok-to-stop", "-l", "rack=a1"); err == nil || !strings.Contains(out, "other would end with beta") {
		t.Errorf("before the drain: %v\n%s", err, out)
	}
	t.Log(g.drover(t, "drain", "-l", "rack=a1", "--dry-run"))
	t.Log(g.drover(t, "drain", "-l", "rack=a1", "--probation", "100ms"))
	for _, s := range all {
		s.lives(t, "gamma")
	}
	g.drover(t, "ok-to-stop", "-l", "rack=a1")

	var dry api.DrainReport
	if err := g.JSON(t.Context(), &dry, "return", "alpha", "beta", "--dry-run"); err != nil {
		t.Fatal(err)
	}
	if f := dry.Forecast; f == nil || f.Moves != len(all) || !f.PauseMeasured {
		t.Errorf("a dry run says %+v, %+v", dry, f)
	}
	t.Log(g.drover(t, "return", "alpha", "beta", "--probation", "100ms"))
	for i, s := range all {
		s.lives(t, homes[i])
		s.end(t)
	}
	g.drover(t, "group", "rm", "pair")
	g.nothingLeft(t, spare) // the coordinator had no connection to beta before
}
