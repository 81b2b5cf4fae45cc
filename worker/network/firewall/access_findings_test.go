package firewall

import (
	"net/netip"
	"slices"
	"testing"

	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

var (
	strangers = clientsIn(netip.MustParsePrefix("192.0.2.0/24"))
	unsure    = clientsIn(netip.MustParsePrefix("10.0.0.0/8"))
	web       = Reach{Door: Door{Port: 80}, Closed: strangers, Doubtful: unsure}
)

func TestWhatFollowsFromADifferenceAndTheDecisionsAboutIt(t *testing.T) {
	const differs, decides = "firewall:80/tcp", "host-firewall:beta:80/tcp"
	moreOpen := Difference{Reach: web, MustClose: true}
	stricter := Difference{Reach: web, MustClose: true, ShutOut: unsure}
	unknown := Difference{Reach: web, MustClose: true, Unsure: unsure}
	for _, c := range []struct {
		name     string
		of       Difference
		accepted string
		objects  bool // the doctor before a move, and health after a recovery
		closed   Clients
	}{
		{"a more open target is closed", moreOpen, "", false, strangers},
		{"a stricter one is refused", stricter, "", true, strangers},
		{"accepting that opens nothing", stricter, differs, false, strangers},
		{"a decision about another port does not count", stricter, "firewall:80/udp", true, strangers},
		{"doubtful clients stay out after a recovery", unknown, "", true, strangers.Union(unsure)},
		{"unless that is accepted", unknown, differs, false, strangers},
		{"the host may decide alone", unknown, decides, false, nil},
		{"but not shut clients out", stricter, decides, true, nil},
		{"nor does a decision about another host count", moreOpen, "host-firewall:gamma:80/tcp", false, strangers},
	} {
		spec, all := workload.Spec{Name: "web", Accepted: []string{c.accepted}}, []Difference{c.of}
		found := workerapi.Decide(targetFindings(spec, "alpha", "beta", Access{}, all), spec)
		refuses := slices.ContainsFunc(found, func(f workerapi.Finding) bool { return f.Verdict == workerapi.NoGo })
		reports := slices.ContainsFunc(problemsOf(spec, "beta", all), func(r reason.Reason) bool { return r.Code == reason.ArrivalFaulty })
		e := entry{Former: &Access{}}
		e.close(spec, all)
		e.lift(spec, "beta")
		var closed Clients
		for _, closure := range e.Closures {
			closed = closed.Union(closure.Clients)
		}
		if refuses != c.objects || reports != c.objects || !slices.Equal(closed, c.closed) {
			t.Errorf("%s: refused %t, reported %t, closed to %s", c.name, refuses, reports, closed)
		}
	}
}

func TestALostProbeRefusesItsPortOnce(t *testing.T) {
	found := trialFindings("beta", []Trial{
		{Door: Door{Port: 22}, Passed: true}, {Door: Door{Port: 80}}, {Door: Door{Port: 80, V6: true}},
	})
	if len(found) != 1 || found[0].Verdict != workerapi.NoGo || found[0].Decision != "firewall:80/tcp" {
		t.Errorf("%+v", found)
	}
}
