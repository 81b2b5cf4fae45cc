package operation

import (
	"net/netip"
	"slices"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/labels"
	workerapi "drover/worker/api"
)

func TestAListenerAtTheHostsAddressStaysOnlyByADecisionAndIfItCanStart(t *testing.T) {
	for name, tc := range map[string]struct {
		ports            []string
		isKept           bool
		stays, isRefused bool
	}{
		"elsewhere":                 {ports: []string{"127.0.0.1:25", "10.0.0.6:25"}},
		"a workload's port":         {ports: []string{"80"}},
		"undecided":                 {ports: []string{"25"}, isRefused: true},
		"undecided, with UDP":       {ports: []string{"80/udp"}, isRefused: true},
		"kept":                      {ports: []string{"25"}, isKept: true, stays: true},
		"told to listen there":      {ports: []string{"10.0.0.5:25", "127.0.0.1:25"}, isKept: true, isRefused: true},
		"finds addresses by itself": {ports: []string{"10.0.0.5:53", "[fe80::1]:53"}, isKept: true, stays: true},
	} {
		s := api.Service{Service: workerapi.Service{Name: "other.service", Ports: tc.ports}, Kept: tc.isKept}
		staying, err := stayingAt(netip.MustParseAddr("10.0.0.5"), []string{"80"}, api.Unmanaged{Host: "old", Services: []api.Service{s}})
		if (len(staying) > 0) != tc.stays || (err != nil) != tc.isRefused {
			t.Errorf("%s: these stay: %q; error: %v", name, staying, err)
		}
	}
}

func TestTheServedBringTheirSetsAlong(t *testing.T) {
	in := func(name, host, set string) api.Workload {
		return api.Workload{Name: name, Owner: host, Labels: labels.Set{api.SetLabel: set}}
	}
	all := []api.Workload{in("web", "old", ""), in("mail", "old", "post"), in("spam", "old", "post"), in("far", "new", "post"), in("job", "old", "")}
	req := oneSet(all, "old", []string{"web", "mail"})
	if !slices.Equal(req.Workloads, []string{"web", "mail", "spam"}) || req.Set[api.SetLabel] != "post" {
		t.Errorf("%+v", req)
	}
}
