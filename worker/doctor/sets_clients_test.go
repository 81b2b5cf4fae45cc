package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"drover/internal/model/workload"
	"drover/worker/doctor/check"
	"drover/worker/network/servers"
)

func TestOnlyClientsAtTheHostsAddressAreLeftBehind(t *testing.T) {
	to := func(at, from string) visit { return visit{netip.MustParseAddrPort(at), netip.MustParseAddr(from)} }
	inSubnet := workload.Spec{Name: "web", Kind: workload.Adopt, Address: "10.0.0.50/24"}
	inNetwork := workload.Spec{Name: "web", Kind: workload.Adopt, Address: "10.88.0.1/32", Network: "inner"}
	published, atHost := inNetwork, to("10.0.0.1:80", "192.0.2.7")
	published.Publish = []workload.Port{{Host: 80, Inside: 80}}
	for what, c := range map[string]struct {
		spec        workload.Spec
		visits      []visit
		shown, says string
	}{
		"at its address":            {inSubnet, []visit{to("10.0.0.50:80", "192.0.2.7"), to("127.0.0.1:80", "127.0.0.1")}, "", ""},
		"at another workload's":     {inSubnet, []visit{to("10.0.0.51:80", "192.0.2.7")}, "", ""},
		"by a forgotten DNS entry":  {inSubnet, []visit{atHost}, "WARNING", "its address 10.0.0.50"},
		"outside a cluster network": {inNetwork, []visit{atHost}, "WARNING", "drover update web --publish 80`"},
		"at one published port":     {published, []visit{atHost}, "GO", "80 (used by 192.0.2.7)"},
		"at those of several hosts": {published, []visit{atHost, to("10.88.0.1:80", "198.19.0.2")}, "", ""},
		"of the other IP version":   {published, []visit{to("[fd00::1]:80", "fd00::7")}, "WARNING", "fd00::7"},
	} {
		f := &check.Findings{}
		checkVisits(f, c.spec, withoutTies(c.visits, "web", []servers.Workload{{Name: "db", Address: netip.MustParseAddr("10.0.0.51")}}))
		if c.shown == "" && len(f.List) == 0 {
			continue
		}
		if len(f.List) != 1 || f.List[0].Shown() != c.shown || !f.List[0].Strands || !strings.Contains(f.List[0].Detail+f.List[0].Mend, c.says) {
			t.Errorf("%s: %+v", what, f.List)
		}
	}
}
