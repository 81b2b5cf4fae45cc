package service

import (
	"testing"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

func TestAnOrderThatWasWithdrawnIsRefusedWhenItComes(t *testing.T) {
	bed, sites := newSites(t, "alpha")
	alpha := sites[0]
	before := snapshotOf(t, bed)
	if s := alpha.do(step{Do: "withdraw", Name: "w", Epoch: 1}).Status; s.Epoch == 1 {
		t.Errorf("an order that never came was carried out: %+v", s)
	}
	if o := alpha.try(step{Do: "start", Spec: sleeper("w"), Epoch: 1}); o.Kind != "conflict" {
		t.Errorf("it was carried out when it came late: %+v", o)
	}
	alpha.do(step{Do: "start", Spec: sleeper("w"), Epoch: 2})
	for _, epoch := range []migration.Epoch{1, 2, 3} { // an earlier one, its own, and one that never came
		if s := alpha.do(step{Do: "withdraw", Name: "w", Epoch: epoch}).Status; s.Epoch != 2 || s.State != workload.Running {
			t.Errorf("order %d was withdrawn, and the tree is %+v", epoch, s)
		}
	}
	alpha.do(step{Do: "rm", Name: "w", Force: true})
	nothingLeft(t, bed, before)
}
