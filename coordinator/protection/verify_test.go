package protection

import (
	"strings"
	"testing"

	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func elsewhere(all ...workerapi.KeptPoints) func(string) []workerapi.KeptPoints {
	return func(string) []workerapi.KeptPoints { return all }
}

func TestDamagedAndUnverifiedPointsHaveReasons(t *testing.T) {
	for code, kept := range map[string]workerapi.KeptPoints{
		reason.PointDamaged:     {Damage: "bits", Damaged: 1, Overdue: true},
		reason.OlderDamaged:     {Damaged: 2},
		reason.PointsUnverified: {Overdue: true},
	} {
		if all := damageReasons("beta", []workerapi.KeptPoints{{Count: 1}, kept}, elsewhere()); len(all) != 1 || all[0].Code != code {
			t.Errorf("%+v gives %+v, not %s", kept, all, code)
		}
	}
}

func TestAFailedVerificationSaysWhy(t *testing.T) {
	all := damageReasons("beta", []workerapi.KeptPoints{{Workload: "db", Overdue: true, Unread: "stale file handle"}}, elsewhere())
	if len(all) != 1 || all[0].Code != reason.PointsUnverified || !strings.Contains(all[0].Text, "stale file handle") {
		t.Errorf("it has the reasons %+v", all)
	}
}

func TestDamageThatNoHostCanRepairHasAnAdviceToo(t *testing.T) {
	advice := damageReasons("beta", []workerapi.KeptPoints{{Workload: "db", Damaged: 1}}, elsewhere())[0].Command
	repair, mute := strings.Index(advice, "drover points verify db"), strings.Index(advice, "drover mute "+reason.OlderDamaged)
	if repair < 0 || mute < repair {
		t.Errorf("the advice should be to repair, and then to mute: %s", advice)
	}
}

func TestADamagedPointIsAnOlderOneIfAnotherHostHasANewer(t *testing.T) {
	damaged := []workerapi.KeptPoints{{Epoch: 2, Number: 7, Damage: "bits", Damaged: 1}}
	for other, code := range map[workerapi.KeptPoints]string{
		{Epoch: 3}:                 reason.OlderDamaged,
		{Epoch: 2, Number: 8}:      reason.OlderDamaged,
		{Epoch: 2, Number: 7}:      reason.PointDamaged,
		{Epoch: 3, Apart: true}:    reason.PointDamaged,
		{Epoch: 3, Damage: "bits"}: reason.PointDamaged,
	} {
		if all := damageReasons("beta", damaged, elsewhere(other)); len(all) != 1 || all[0].Code != code {
			t.Errorf("beside %+v it gives %+v, not %s", other, all, code)
		}
	}
}

func TestPointsOnTheOwnerOrOfANamesakeProtectNothing(t *testing.T) {
	with := func(epoch migration.Epoch) Host {
		return Host{Points: []workerapi.KeptPoints{{Workload: "db", Epoch: epoch}}}
	}
	var p protections
	p.surveyLocked(View{
		Workloads: map[string]record.Workload{"db": {Name: "db", Owner: "alpha", First: 2, Epoch: 3}},
		Hosts:     map[string]Host{"alpha": with(3), "beta": with(3), "gamma": with(9)},
	})
	if hosts := p.protectors("db"); len(hosts) != 1 || hosts[0] != "beta" {
		t.Errorf("db is protected by %v", hosts)
	}
}
