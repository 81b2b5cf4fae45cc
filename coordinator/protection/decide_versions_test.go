package protection

import (
	"testing"

	"drover/internal/model/reason"
)

func TestPointsGoToHostsWhoseCRIUCanRestoreThem(t *testing.T) {
	for _, c := range []struct {
		what     string
		upgraded []string
		want     string
		code     string
	}{
		{"the point host is upgraded", []string{"b"}, "b", ""},
		{"the owner and another host are upgraded", []string{"a", "d"}, "d", ""},
		{"only the owner is upgraded", []string{"a"}, "b", reason.NoHostForPoints},
	} {
		v := view()
		for name := range v.Hosts {
			v.host(name, func(h *Host) { h.CRIU = "4.2.1" })
		}
		for _, name := range c.upgraded {
			v.host(name, func(h *Host) { h.CRIU = "4.3.0" })
		}
		if hosts, why := v.PointHosts(v.Workloads["web"]); len(hosts) != 1 || hosts[0].Name != c.want || why.Code != c.code {
			t.Errorf("%s: %+v, %+v", c.what, hosts, why)
		}
	}
}
