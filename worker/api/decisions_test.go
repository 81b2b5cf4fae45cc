package api

import (
	"strings"
	"testing"

	"drover/internal/model/workload"
)

func TestADecisionLiftsOnlyTheRefusalThatItNames(t *testing.T) {
	spec := workload.Spec{Name: "shop"}.WithDecisions([]string{"stays:/srv/a", "stays:/srv/a b"}, []string{"stays:/srv/a b"})
	got := Decide([]Finding{
		{Verdict: NoGo, Decision: "stays:/srv/a", Mend: "take it"},
		{Verdict: NoGo, Decision: "stays:/srv/a b", Mend: "take it"},
		{Verdict: NoGo, Decision: "differs:/srv/a"},
		{Verdict: NoGo, Mend: "close it"},
	}, spec)
	if got[0].Verdict != Go || got[0].Grade != "" || got[0].Mend != "" {
		t.Errorf("the accepted finding is no plain note: %+v", got[0])
	}
	for i, advice := range []string{"`drover update shop --accept 'stays:/srv/a b'`", "`drover update shop --accept differs:/srv/a`", "close it"} {
		if f := got[i+1]; f.Verdict != NoGo || !strings.HasSuffix(f.Mend, advice) {
			t.Errorf("want a refusal that advises %s, got %+v", advice, f)
		}
	}
}
