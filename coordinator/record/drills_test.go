package record

import (
	"fmt"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// drilled is the result of a workload's drill.
func drilled(name string) (r api.DrillResult) {
	r.Workload, r.State = name, api.DrillPassed
	return r
}

// drillOf is a drill of workloads that has ended.
func drillOf(id string, workloads ...string) DrillPut {
	d := api.Drill{ID: id, Ended: epochZero}
	for _, name := range workloads {
		d.Results = append(d.Results, drilled(name))
	}
	return DrillPut{d}
}

func TestADrillIsRecordedWhenItBeginsAndWhenItHasEnded(t *testing.T) {
	first := api.Drill{ID: "d", By: "somebody else", Results: []api.DrillResult{drilled("w")}}
	b := settled(t).do(Format{To: 2}, DrillPut{first})
	began := b.Drills[0].Began
	b.do(drillOf("d", "w"))
	if d := b.Drills[0]; len(b.Drills) != 1 || d.Began != began || d.By != "test" || d.Ended.IsZero() ||
		len(d.Results) != 1 {
		t.Errorf("it is %+v", b.Drills)
	}
	if on := b.Audit[len(b.Audit)-1]; on.What != TypeDrillPut || on.On != "d" {
		t.Errorf("the audit trail says %+v", on)
	}
	for what, c := range map[string]struct {
		put  DrillPut
		want errs.Kind
	}{
		"once more":     {drillOf("d"), errs.Conflict},
		"without an ID": {drillOf(""), errs.Invalid},
		"too large":     {drillOf("e", make([]string, api.MaxDrilled+1)...), errs.Invalid},
	} {
		if err := b.try(c.put); err == nil || errs.KindOf(err) != c.want {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestWhichDrillsAreKept(t *testing.T) {
	var all []api.Drill
	add := func(at time.Time, workloads ...string) {
		d := drillOf(fmt.Sprint(len(all)), workloads...).Drill
		d.Began = at
		all = keptDrills(append(all, d), at)
	}
	add(epochZero, "once")
	for day := range 1000 {
		add(epochZero.AddDate(0, 0, day), "daily")
	}
	if n := len(all); n != 1+24+lastDrills-1 {
		t.Errorf("of 1000 days there are %d drills", n)
	}
	if all[0].Results[0].Workload != "once" || all[len(all)-1].Began != epochZero.AddDate(0, 0, 999) {
		t.Errorf("they are from %s to %s", all[0].Began, all[len(all)-1].Began)
	}
	many := make([]string, api.MaxDrilled)
	for i := range many {
		many[i] = fmt.Sprint("w", i)
	}
	for day := range 10 {
		add(epochZero.AddDate(3, 0, day), many...)
	}
	if len(all)*api.MaxDrilled != maxDrillResults {
		t.Errorf("of 10 large drills there are %d", len(all))
	}
}
