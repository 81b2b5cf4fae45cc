package protection

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/reason"
	"drover/internal/retention"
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
