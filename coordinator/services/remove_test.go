package services

import (
	"testing"

	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

func TestOnlyFilesThatAMoveHasLeftAreKnownToBeOld(t *testing.T) {
	for _, c := range []struct {
		what         string
		left, owners workload.Status
		line         migration.Epoch
		want         bool
	}{
		{"left by a move", workload.Status{State: workload.Fenced, Epoch: 1}, workload.Status{Epoch: 2}, 1, false},
		{"fenced after a recovery", workload.Status{State: workload.Fenced, Epoch: 1}, workload.Status{Epoch: 2}, 2, true},
		{"the owner has nothing", workload.Status{State: workload.Fenced, Epoch: 1}, workload.Status{}, 1, true},
		{"the tree ended there", workload.Status{State: workload.Exited, Epoch: 1}, workload.Status{Epoch: 2}, 1, true},
	} {
		if got := mayBeLast(record.Workload{Line: c.line}, c.left, c.owners); got != c.want {
			t.Errorf("%s: they may be the last: %t", c.what, got)
		}
	}
}
