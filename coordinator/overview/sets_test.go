package overview

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/labels"
	"drover/internal/model/reason"
)

// A drain leaves a stopped member behind, which is started there later.
func TestASetOnTwoHostsIsAProblem(t *testing.T) {
	for name, c := range map[string]struct {
		third record.Workload
		want  string
	}{
		"together":            {record.Workload{Owner: "beta"}, ""},
		"apart":               {record.Workload{Owner: "gamma"}, "drover migrate w2 --to beta;"},
		"apart, and ended":    {record.Workload{Owner: "gamma", Life: record.Exited}, ""},
		"on its way":          {record.Workload{Owner: "gamma", Migration: "w2-1"}, ""},
		"the rest is drained": {record.Workload{Owner: "delta"}, "drover migrate w0 --to delta;"},
	} {
		s := source(nil)
		s.Record.Hosts["beta"] = record.Host{Name: "beta", Cordoned: c.third.Owner == "delta"}
		for name, w := range map[string]record.Workload{"w0": {Owner: "beta"}, "w1": {Owner: "beta"}, "w2": c.third} {
			w.Name, w.Labels = name, labels.Set{api.SetLabel: "site"}
			s.Record.Workloads[name] = w
		}
		got := New(s).Problems
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || got[0].Code != reason.SetApart || !strings.HasPrefix(got[0].Command, c.want)) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
