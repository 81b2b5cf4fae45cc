package protection

import (
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

func TestAnOffsiteCopyThatIsOldFailingOrDamagedHasAReason(t *testing.T) {
	now := time.Now()
	w := record.Workload{Name: "db", Protection: &api.Protection{Every: time.Minute, Since: now.Add(-time.Hour), Offsite: &workerapi.Offsite{Every: 5 * time.Minute}}}
	for st, want := range map[workerapi.OffsiteStatus]string{
		{Newest: now.Add(-9 * time.Minute)}:  "",
		{Newest: now.Add(-11 * time.Minute)}: reason.OffsiteLate,
		{}:                                   reason.OffsiteLate,
		{Newest: now, Error: "no link"}:      reason.OffsiteFailing,
		{Newest: now, Damage: "a pack"}:      reason.OffsiteDamaged,
	} {
		var codes []string
		for _, why := range offsiteReasons(w, st, now) {
			codes = append(codes, why.Code)
		}
		if strings.Join(codes, " ") != want {
			t.Errorf("%+v has the reasons %v", st, codes)
		}
	}
}

func TestAWorkloadThatHasEndedStillNeedsOffsitePointsThatCanBeRead(t *testing.T) {
	w := record.Workload{Name: "db", Life: record.Exited, Protection: &api.Protection{Offsite: &workerapi.Offsite{Every: time.Minute}}}
	for st, want := range map[workerapi.OffsiteStatus]int{{}: 0, {Error: "no link"}: 0, {Error: "denied", Unchecked: true}: 1, {Damage: "a pack"}: 1} {
		if all := offsiteReasons(w, st, time.Now()); len(all) != want {
			t.Errorf("%+v has the reasons %v", st, all)
		}
	}
}

func TestANewLeaderReportsWhatAnyStoringHostHasFoundOffsite(t *testing.T) {
	now := time.Now()
	w := record.Workload{Name: "db", Protection: &api.Protection{Offsite: &workerapi.Offsite{}}, Points: &record.Points{To: []string{"beta", "gamma"}}}
	all, counted := sumOffsite(w, map[string]workerapi.OffsiteStatus{
		"alpha": {Epoch: 1, Newest: now.Add(-time.Hour), Error: "long ago", Damage: "long ago"},
		"beta":  {Epoch: 2, Newest: now},
		"gamma": {Epoch: 2, Newest: now.Add(-time.Minute), Error: "denied", Unchecked: true, Damage: "a pack"},
	}, nil)
	if want := (workerapi.OffsiteStatus{Epoch: 2, Newest: now, Error: "gamma: denied", Unchecked: true, Damage: "a pack"}); all != want || !slices.Equal(counted, w.Points.To) {
		t.Errorf("%v count, and say %+v", counted, all)
	}
}

func TestNoMemberOfASetLosesItsOffsiteCopy(t *testing.T) {
	week := retention.Rule{{Count: 7, For: 24 * time.Hour}}
	old := api.Protection{Offsite: &workerapi.Offsite{Target: "/far", Keep: week}}
	for want, now := range map[string][]*workerapi.Offsite{
		"":                    {old.Offsite},
		"--offsite /far":      {nil, {Target: "/other", Keep: week}},
		"--offsite-keep 7x1d": {{Target: "/far"}},
	} {
		for _, o := range now {
			if got := strings.Join(weakened(old, api.Protection{Offsite: o}), " "); got != want {
				t.Errorf("with %+v it loses %q, not %q", o, got, want)
			}
		}
	}
}
