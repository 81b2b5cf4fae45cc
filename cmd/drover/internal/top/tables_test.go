package top

import (
	"net/netip"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/routes"
	"drover/views/viewstest"
)

func TestListsHaveUseRestartsAgesAndNetworksIn80Columns(t *testing.T) {
	inner := api.Network{Network: routes.Network{Name: "inner", Range: netip.MustParsePrefix("10.88.0.0/16")}, Lacking: map[string]string{"node-3": "older"}}
	m := &model{overview: viewstest.New(4, "").WithCrashes().All, networks: []api.Network{inner}}
	for tab, want := range map[int]string{5: "3 crashed 39%", 6: "32ms 3 h 9 min", 7: "[8 nets] NETWORK RANGE ANNOUNCED WORKLOADS UNROUTED inner 10.88.0.0/16 - 0 node-3"} {
		m.openTab(tab)
		var words []string
		for _, line := range m.render(80, 24) {
			words = append(words, strings.Fields(line.text)...)
		}
		if got := strings.Join(words, " "); !strings.Contains(got, want) {
			t.Errorf("%s lacks %q: %s", tabs[tab].name, want, got)
		}
	}
}
