package health

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/labels"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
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
		got := newFleet(s).Problems
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || got[0].Code != reason.SetApart || !strings.HasPrefix(got[0].Command, c.want)) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestAHostsAddressWhoseServiceIsDownIsAProblemWhileOthersRun(t *testing.T) {
	for name, c := range map[string]struct {
		web, mail record.Workload
		isProblem bool
	}{
		"both run":         {},
		"web is down":      {web: record.Workload{Life: record.Exited}, isProblem: true},
		"web restarts":     {web: record.Workload{Life: record.Exited, End: &workload.End{Restarting: true}}},
		"both are down":    {web: record.Workload{Life: record.Exited}, mail: record.Workload{Life: record.Exited}},
		"mail has its own": {web: record.Workload{Life: record.Exited}, mail: record.Workload{Spec: workload.Spec{Address: "10.0.0.6/24"}}},
	} {
		s := source(nil)
		c.web.Name, c.web.Labels = "web", labels.Set{api.SetLabel: "site", api.HostAddressLabel: "alpha"}
		c.web.Spec = workload.Spec{Kind: workload.Adopt, Address: "10.0.0.5/24"}
		c.mail.Name, c.mail.Labels = "mail", labels.Set{api.SetLabel: "site"}
		s.Record.Workloads["web"], s.Record.Workloads["mail"] = c.web, c.mail
		if got := newFleet(s).Problems; (len(got) == 1 && got[0].Code == reason.AddressDown) != c.isProblem || len(got) > 1 {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
