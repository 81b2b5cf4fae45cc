package operation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/lease"
	"drover/internal/model/reason"
	"drover/internal/model/retention"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func TestASetInheritsWhatEachOfItsMembersHad(t *testing.T) {
	hour, week := retention.Part{For: time.Hour}, retention.Part{Count: 7, For: 24 * time.Hour}
	db := api.Protection{Every: time.Second, Copies: 2, Lease: time.Minute, Keep: retention.Rule{hour}, To: []string{"beta", "gamma"}}
	both := db
	both.Keep = retention.Rule{week, hour}
	for what, c := range map[string]struct {
		own  *api.Protection
		want api.Protection
	}{
		"one that was not protected": {nil, db},
		"one with a rule of its own": {&api.Protection{Every: time.Minute, Copies: 1, Keep: retention.Rule{week}}, both},
	} {
		p := api.Protection{Every: time.Minute, Copies: 1, With: []string{"db"}}
		inherit(&p, merged(c.own, db), func(flag string) bool { return flag == "with" })
		if c.want.With = []string{"db"}; !p.Same(c.want) {
			t.Errorf("%s gets %+v, want %+v", what, p, c.want)
		}
	}
}

// given returns what says whether a setting is among some words.
func given(words string) func(string) bool {
	return func(setting string) bool { return slices.Contains(strings.Fields(words), setting) }
}

func TestALeaseChangesOnlyAsItIsGiven(t *testing.T) {
	for _, c := range []struct {
		given            string
		asked, old, want time.Duration
	}{
		{"", 0, 0, 0},
		{"", 0, time.Minute, time.Minute},
		{"auto", lease.Default, 0, lease.Default},
		{"auto", lease.Default, time.Minute, time.Minute},
		{"auto lease", 2 * time.Second, time.Minute, 2 * time.Second},
		{"auto", 0, time.Minute, 0},
	} {
		p := api.Protection{Lease: c.asked}
		inherit(&p, &api.Protection{Lease: c.old}, given(c.given))
		if p.Lease != c.want {
			t.Errorf("%+v: %s", c, p.Lease)
		}
	}
}

func TestOffsiteSettingsChangeOnlyAsTheyAreGiven(t *testing.T) {
	has := &workerapi.Offsite{Target: "/far", Every: time.Hour}
	for _, c := range []struct {
		old                 *workerapi.Offsite
		given, target, want string
	}{
		{nil, "", "", "<nil>"},
		{nil, "offsite", "s3://backups/x", "&{s3://backups/x 5m0s 24x1h,7x1d}"},
		{nil, "offsite-every", "", "error"},
		{has, "", "", "&{/far 1h0m0s }"},
		{has, "offsite", "/other", "&{/other 1h0m0s }"},
		{has, "offsite-keep", "", "&{/far 1h0m0s 24x1h,7x1d}"},
		{has, "offsite", api.NoOffsite, "<nil>"},
	} {
		asked := workerapi.DefaultOffsite()
		asked.Target = c.target
		now, err := changeOffsite(c.old, asked, given(c.given))
		got := fmt.Sprint(now)
		if err != nil {
			got = "error"
		}
		if got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestProtectWaitsUntilTheLeaseIsConfirmedOrRefused(t *testing.T) {
	w := api.Workload{Protection: &api.Protection{}, Lease: &lease.Lease{}, Newest: &api.NewestPoint{}}
	w.Status.Points = &workload.Points{Newest: time.Now()}
	if w.HasPoint() || noPoint(w) != nil {
		t.Error("it does not wait for the lease")
	}
	w.Reasons = []reason.Reason{{Code: reason.LeaseRefused}}
	if noPoint(w) == nil {
		t.Error("a refusal is no error")
	}
}

func TestOnlyAFailureOfTheFirstOffsiteCopyEndsTheWaitForAPoint(t *testing.T) {
	w := api.Workload{Protection: &api.Protection{}, Offsite: &workerapi.OffsiteStatus{}, Reasons: []reason.Reason{{Code: reason.OffsiteFailing}}}
	if noPoint(w) == nil {
		t.Error("it waits for a copy that fails")
	}
	if w.Offsite.Newest = time.Now(); noPoint(w) != nil {
		t.Error("a later outage fails the command")
	}
}

func TestNoOffsiteCopyEndsOrShrinksUnasked(t *testing.T) {
	was := &workerapi.Offsite{Target: "/far", Keep: retention.Rule{{For: time.Hour}}}
	for _, now := range []*workerapi.Offsite{nil, {Target: "/far"}} {
		if _, err := offsiteLoss("db", was, now, func(string) bool { return false }); err == nil {
			t.Errorf("%+v is not refused", now)
		}
		if note, err := offsiteLoss("db", was, now, func(string) bool { return true }); note == "" || err != nil {
			t.Errorf("%+v, which was asked for, says %q: %v", now, note, err)
		}
	}
	if note, err := offsiteLoss("db", was, was, func(string) bool { return false }); note != "" || err != nil {
		t.Errorf("no change says %q: %v", note, err)
	}
	own := &api.Protection{Offsite: &workerapi.Offsite{Target: "/far"}}
	if set := merged(own, api.Protection{Offsite: was}); !set.Offsite.Keep.Covers(was.Keep) || len(own.Offsite.Keep) > 0 {
		t.Errorf("a set gets %+v", set.Offsite)
	}
}

func TestTheWaitForAPointEndsIfNoneWillCome(t *testing.T) {
	for _, code := range []string{reason.PointsRefused, reason.NoHostForPoints} {
		w := api.Workload{Protection: &api.Protection{}, Reasons: []reason.Reason{{Code: code}}}
		if noPoint(w) == nil {
			t.Errorf("it waits after %s", code)
		}
	}
}

func TestAnAdvisedRecoveryKeepsAlone(t *testing.T) {
	refusal := errs.New(errs.Refused, "its newest point is damaged").WithNext("drover recover db --point 12:00")
	for alone, want := range map[bool]string{false: "drover recover db --point 12:00", true: "drover recover db --alone --point 12:00"} {
		if err := keepAlone(refusal, "db", alone); errs.NextOf(err) != want || err.Error() != refusal.Error() || errs.KindOf(err) != errs.Refused {
			t.Errorf("%v → %s", err, errs.NextOf(err))
		}
	}
}

func TestProtectWaitsForTheTrialOfItsOwnPointAndReportsIt(t *testing.T) {
	first := time.Now()
	for _, c := range []struct {
		trial  workerapi.Trial
		point  time.Time
		code   string
		isOver bool
	}{
		{workerapi.Trial{}, first, "", true}, // its host makes none
		{workerapi.Trial{State: workerapi.TrialNone}, first, "", false},
		{workerapi.Trial{State: workerapi.TrialPassed}, first, "", true},
		{workerapi.Trial{State: workerapi.TrialPassed}, first.Add(-time.Second), "", false}, // of an earlier run
		{workerapi.Trial{State: workerapi.TrialFailed, Error: "no file"}, first, reason.PointUnrestorable, true},
		{workerapi.Trial{State: workerapi.TrialNone, Error: "no room"}, first, reason.PointUntried, true},
	} {
		w := api.Workload{Name: "web", Newest: &api.NewestPoint{Time: c.point, Trial: c.trial}}
		w.Reasons = []reason.Reason{{Code: c.code, Text: c.trial.Error}}
		if got := isTried(w, first); got != c.isOver {
			t.Errorf("%+v: the wait is over: %v", c, got)
		}
		if err := unproven(w); (err != nil) != (c.code != "") || err != nil && !strings.Contains(err.Error(), c.trial.Error) {
			t.Errorf("%+v: it ends with %v", c, err)
		}
	}
}
