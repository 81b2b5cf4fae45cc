package record

import (
	"slices"
	"testing"

	"drover/internal/errs"
	"drover/internal/model/migration"
)

func TestTheRecordSaysWherePointsAre(t *testing.T) {
	b := settled(t).do(Format{To: 5}, WorkloadProtect{Name: "w", Protection: minutely()},
		PointsOrder{Name: "w", Epoch: 1, Hosts: []string{"b"}})
	first := b.Workloads["w"].Points
	b.do(PointsOrder{Name: "w", Epoch: 1, Hosts: []string{"c"}, Above: 1000})
	now := b.Workloads["w"].Points
	if !now.Names(1, []string{"c"}) || now.Order <= 1000 || now.On("b") != first.On("b") || !now.On("c").After(1, first.Order) {
		t.Errorf("after %+v it has %+v", first, now)
	}
	for what, stale := range map[string]Change{
		"a note":   PointsNote{Name: "w", Epoch: 1, Version: first.Version},
		"an order": PointsOrder{Name: "w", Epoch: 2, Hosts: []string{"b"}},
	} {
		if err := b.try(stale); errs.KindOf(err) != errs.Conflict {
			t.Errorf("%s from another state: %v", what, err)
		}
	}
	if p := b.do(WorkloadProtect{Name: "w"}).Workloads["w"].Points; !p.Unwanted || p.Order <= now.Order || len(p.Stores) != 2 {
		t.Errorf("unprotected it has %+v", p)
	}
	if p := b.do(WorkloadProtect{Name: "w", Protection: minutely()}).Workloads["w"].Points; p.Unwanted {
		t.Errorf("protected again it has %+v", p)
	}
	b.do(WorkloadExited{Name: "w", Epoch: 1}, WorkloadRemove{Name: "w", Epoch: 1})
	b.do(PointsDiscard{Discard: b.Discards[0], Done: true})
	if !slices.EqualFunc(b.Discards, []string{"c"}, func(d Discard, host string) bool { return d.Host == host && d.Epoch == 1 }) {
		t.Errorf("the orders to drop points are %+v", b.Discards)
	}
}

func TestOnlyAMoveContinuesTheLineOfAWorkloadsPoints(t *testing.T) {
	b := settled(t).do(Format{To: 5}, admit("m"))
	for phase := migration.Admitted; !phase.Final(); phase = b.Migrations["m"].Phase {
		row := slices.IndexFunc(migration.Table, func(r migration.Row) bool {
			return r.From == phase && r.To.Verdict() != migration.Abort && r.To != migration.Reclaimed
		})
		b.do(step(phase, b.Workloads["w"].Epoch, migration.Table[row].On))
	}
	if w := b.Workloads["w"]; w.Epoch != 2 || w.Line != 1 {
		t.Fatalf("after a move its line began at %s, and it is at %s", w.Line, w.Epoch)
	}
	if w := b.do(WorkloadExited{Name: "w", Epoch: 2}, WorkloadRaise{Name: "w", Epoch: 2, Owner: "a"}).Workloads["w"]; w.Line != 3 {
		t.Errorf("after a restore its line began at %s", w.Line)
	}
}
