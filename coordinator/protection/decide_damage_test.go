package protection

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

func TestADamagedPointGivesWayToItsCopyAndNotToAnOlderPoint(t *testing.T) {
	at := time.Date(2026, 3, 10, 12, 0, 0, 0, time.UTC)
	point := func(host string, number uint64, damage string) api.Point {
		return api.Point{Host: host, Point: workerapi.Point{Epoch: 1, Number: number, Time: at.Add(time.Duration(number) * time.Second), Damage: damage}}
	}
	w, freeMemory := record.Workload{Name: "db"}, func(host string) int64 { return map[string]int64{"beta": 9}[host] }
	all := []api.Point{point("beta", 2, "bits"), point("beta", 1, ""), point("gamma", 2, "")}
	if p, err := ChoosePoint(w, all, api.RecoverOptions{}, freeMemory); err != nil || p.Host != "gamma" {
		t.Errorf("it chooses %+v: %v", p, err)
	}
	if _, err := ChoosePoint(w, all[:2], api.RecoverOptions{}, freeMemory); !strings.Contains(errs.NextOf(err), "--point 2026-03-10T12:00:01Z") {
		t.Errorf("it says %v: %s", err, errs.NextOf(err))
	}
	if p, err := ChoosePoint(w, all[:2], api.RecoverOptions{Point: all[1].Time}, freeMemory); err != nil || p.Number != 1 {
		t.Errorf("asked for the older one, it chooses %+v: %v", p, err)
	}
}
