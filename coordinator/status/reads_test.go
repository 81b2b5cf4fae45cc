package status

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/labels"
)

func TestAMoveIsAdvisedOnlyIfItSpreadsAGroup(t *testing.T) {
	for _, c := range []struct{ hosts, set, want string }{
		{"alpha alpha", "", "drover migrate b --to anywhere"},
		{"alpha alpha alpha beta", "", "drover migrate b --to anywhere"},
		{"alpha alpha beta", "", "drover group set pair --remove b"},
		{"alpha alpha", "shop", "drover group set pair --remove b"},
	} {
		s, g := record.New(), api.WorkloadGroup{Name: "pair", GroupRules: api.GroupRules{Apart: api.ApartByHost}}
		s.Hosts["alpha"], s.Hosts["beta"] = record.Host{}, record.Host{}
		for i, host := range strings.Fields(c.hosts) {
			name := "abcd"[i : i+1]
			s.Workloads[name] = record.Workload{Name: name, Owner: host, Labels: labels.Set{api.SetLabel: c.set}}
			g.Members = append(g.Members, api.Grouped{Workload: name, Host: host})
		}
		if got := notApart(s, g); len(got) != 1 || !strings.HasSuffix(got[0].Command, c.want) {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}
