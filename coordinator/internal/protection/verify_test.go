package protection

import (
	"strings"
	"testing"

	"drover/internal/reason"
	workerapi "drover/worker/api"
)

func TestDamagedAndUnverifiedPointsHaveReasons(t *testing.T) {
	for code, kept := range map[string]workerapi.KeptPoints{
		reason.PointDamaged:     {Damage: "bits", Damaged: 1, Overdue: true},
		reason.OlderDamaged:     {Damaged: 2},
		reason.PointsUnverified: {Overdue: true},
	} {
		if all := damageReasons("beta", []workerapi.KeptPoints{{Count: 1}, kept}); len(all) != 1 || all[0].Code != code {
			t.Errorf("%+v gives %+v, not %s", kept, all, code)
		}
	}
}

func TestDamageThatNoHostCanRepairHasAnAdviceToo(t *testing.T) {
	advice := damageReasons("beta", []workerapi.KeptPoints{{Workload: "db", Damaged: 1}})[0].Command
	repair, mute := strings.Index(advice, "drover points verify db"), strings.Index(advice, "drover mute "+reason.OlderDamaged)
	if repair < 0 || mute < repair {
		t.Errorf("the advice should be to repair, and then to mute: %s", advice)
	}
}
