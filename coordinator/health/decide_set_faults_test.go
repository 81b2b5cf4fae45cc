package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
)

// withSite returns a fleet in which db, php and web are the set site, and mail is alone. why gives each its reason.
func withSite(why func(name string) reason.Reason) Source {
	s := source(nil)
	s.Record.Hosts["host1"], s.Record.Hosts["host2"] = record.Host{Name: "host1"}, record.Host{Name: "host2"}
	clear(s.Record.Workloads)
	for name, set := range map[string]string{"db": "site", "php": "site", "web": "site", "mail": ""} {
		s.Record.Workloads[name] = record.Workload{Name: name, Owner: "alpha", Labels: map[string]string{api.SetLabel: set}}
	}
	s.Workload = func(w record.Workload) api.Workload {
		shown := api.Workload{Name: w.Name, Owner: w.Owner, Labels: w.Labels}
		if r := why(w.Name); r.Code != "" {
			r.Since = noon.Add(-time.Hour)
			shown.Reasons = []reason.Reason{r}
		}
		return shown
	}
	return s
}

func late(name, cause string) reason.Reason {
	return reason.New(reason.PointsLate, "the point of %s is %d s old: %s", name, len(name), cause).WithCommand("drover protect %s", name)
}

func faultLines(h api.Health) (lines []string) {
	for _, c := range h.Checks {
		for _, p := range c.Faults() {
			lines = append(lines, fmt.Sprintf("%s: %s → %s", p.About(), p.Text, p.Command))
		}
	}
	return lines
}

func TestAFaultOfASetIsListedOnceAndAMembersOwnStays(t *testing.T) {
	for name, c := range map[string]struct {
		why  func(name string) reason.Reason
		want []string
	}{
		"one cause": {
			func(name string) reason.Reason { return late(name, "php is busy") },
			[]string{
				"set/site: the point of db is 2 s old: php is busy (so also for php, web of its set) → drover protect db",
				"workload/mail: the point of mail is 4 s old: php is busy → drover protect mail",
			},
		},
		"a member with another cause": {
			func(name string) reason.Reason {
				return map[string]reason.Reason{"db": late("db", "a full disk"), "php": late("php", "php is busy"), "web": late("web", "php is busy")}[name]
			},
			[]string{
				"workload/db: the point of db is 2 s old: a full disk → drover protect db",
				"set/site: the point of php is 3 s old: php is busy (so also for web of its set) → drover protect php",
			},
		},
		"advice for each member, and another host": {
			func(name string) reason.Reason {
				host := map[string]string{"db": "host1", "php": "host1", "web": "host2", "mail": "host2"}[name]
				return reason.New(reason.CopyLeft, "%s is left on %s", name, host).WithCommand("drover rm %s --host %s", name, host)
			},
			[]string{
				"set/site: db is left on host1 (so also for php of its set) → drover rm db --host host1; likewise for php",
				"workload/mail: mail is left on host2 → drover rm mail --host host2",
				"workload/web: web is left on host2 → drover rm web --host host2",
			},
		},
		"crashes": {
			func(name string) reason.Reason {
				return map[bool]reason.Reason{true: reason.New(reason.WorkloadCrashed, "it has crashed")}[len(name) == 3]
			},
			[]string{"workload/php: it has crashed → ", "workload/web: it has crashed → "},
		},
	} {
		if diff := cmp.Diff(c.want, faultLines(newFleet(withSite(c.why)).Health(api.ClusterStatus{}, nil))); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestFaultsOfACommonProtectionAreListedOnce(t *testing.T) {
	for _, code := range []string{
		reason.PointsApart, reason.PointsIncomplete, reason.OffsiteFailing, reason.DrillFailed, reason.LeaseAtRisk, reason.LeaseRefused, reason.FailoverBlocked,
	} {
		h := newFleet(withSite(func(name string) reason.Reason { return reason.New(code, "%s has it", name) })).Health(api.ClusterStatus{}, nil)
		if lines := faultLines(h); len(lines) != 2 { // the set's, and mail's
			t.Errorf("%s: health lists %q", code, lines)
		}
	}
}

func TestEachMemberKeepsItsProblemForProgramsAndMutes(t *testing.T) {
	f := newFleet(withSite(func(name string) reason.Reason { return late(name, "php is busy") }))
	check := f.Health(api.ClusterStatus{}, nil).Checks[0]
	if check.Count != 4 || len(check.Problems) != 4 || check.FaultCount() != 2 || len(Extent(f.Problems, reason.PointsLate)) != 4 {
		t.Errorf("the check is %+v", check)
	}
	for about, want := range map[api.Subject]int{{Kind: api.KindSet, Name: "site"}: 1, {Kind: api.KindWorkload, Name: "web"}: 1} {
		if got := f.details(about).Problems; len(got) != want {
			t.Errorf("the page of %s has %+v", about, got)
		}
	}
}

func TestAPlanThatCannotMoveASetIsOneProblemAndOneCause(t *testing.T) {
	s := withSite(func(string) reason.Reason { return reason.Reason{} })
	plan := api.Plan{Spec: api.PlanSpec{Name: "p", Drain: "alpha"}, State: api.PlanFailed, Ended: noon}
	var causes []api.Cause
	for _, name := range []string{"db", "php", "web"} {
		why := reason.New(reason.NoHostFits, "no host can take it: db has an io_uring").WithCommand("drover doctor %s --to anywhere", name)
		plan.Items = append(plan.Items, item(name, "failed", why))
		causes = append(causes, api.Cause{Subject: api.Subject{Kind: api.KindWorkload, Name: name}, Reason: why})
	}
	s.Record.Plans["p"] = plan
	if lines := faultLines(newFleet(s).Health(api.ClusterStatus{}, nil)); len(lines) != 1 || strings.Contains(lines[0], "likewise") {
		t.Errorf("health lists %q", lines)
	}
	if joined := joinCauses(s.Record, causes); len(joined) != 1 || !strings.Contains(joined[0].Text, "php, web") {
		t.Errorf("the causes are %+v", joined)
	}
}
