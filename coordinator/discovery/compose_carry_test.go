package discovery

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/workload"
)

func TestAnEndedMemberIsCarriedUnlessSomethingWouldStayBehind(t *testing.T) {
	app := record.Workload{Name: "app", Owner: "alpha", Life: record.Started}
	for name, change := range map[string]func(*record.Workload){
		"":           func(*record.Workload) {},
		"lost":       func(w *record.Workload) { w.Life = record.Lost },
		"restarting": func(w *record.Workload) { w.End = &workload.End{Restarting: true} },
		"address":    func(w *record.Workload) { w.Spec.Address = "10.0.0.5/24" },
		"volume":     func(w *record.Workload) { w.Spec.Volumes = []workload.Volume{{Host: "/srv/data"}} },
	} {
		db := record.Workload{Name: "db", Owner: "alpha", Life: record.Exited}
		change(&db)
		if ended, err := (project{members: []record.Workload{app, db}}).toCarry(); (err == nil) != (name == "") || (len(ended) == 1) != (name == "") {
			t.Errorf("%q: %d are carried, with the error %v", name, len(ended), err)
		}
	}
}

func TestARecoveryCarriesOnlyWhatHadEndedBeforeItsPoint(t *testing.T) {
	point := time.Now()
	pr := project{members: []record.Workload{{Owner: "beta", Life: record.Started, Recovery: &api.Recovery{From: "alpha", Point: point}}}}
	for _, after := range []time.Duration{-time.Minute, time.Minute} {
		if got := pr.wasRecoveredWithout(record.Workload{Owner: "alpha", Life: record.Exited, ExitedAt: point.Add(after)}); got != (after < 0) {
			t.Errorf("a member that has ended %s after the point is carried: %t", after, got)
		}
	}
}
