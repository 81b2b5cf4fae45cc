package top

import (
	"net/netip"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/routes"
	"drover/testenv/viewstest"
)

func TestListsHaveUseRestartsAgesAndNetworksIn80Columns(t *testing.T) {
	inner := api.Network{Network: routes.Network{Name: "inner", Range: netip.MustParsePrefix("10.88.0.0/16")}, Lacking: map[string]string{"node-3": "older"}}
	m := &model{overview: viewstest.New(4, "").WithCrashes().All, networks: []api.Network{inner}}
	for tab, want := range map[int]string{5: "3 crashed 39%", 6: "32ms 3 h 9 min", 7: "[8 nets] NETWORK RANGE ANNOUNCED SERVICES UNROUTED inner 10.88.0.0/16 - 0 node-3"} {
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

func TestASetIsOneRowThatOpensItsUnitsJobsWarningsAndLogs(t *testing.T) {
	fleet, m := viewstest.New(4, "differs"), &model{tab: 5, filter: "shop"}
	m.overview, _ = fleet.Overview(t.Context(), m.request().query)
	if lines := m.render(80, 24); len(m.choices) != 1 || !strings.HasPrefix(lines[4].text, "set/shop (3)") {
		t.Fatalf("%+v", lines)
	}
	text := new(Feed).about(t.Context(), fleet, m.choices[0])
	for _, want := range []string{"unit nginx.service", "certbot.timer", "points-late", "AT THE LAST MOVE", "OUTPUT OF redis-16\nLOG", "412"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
}
