package lifecycle

import (
	"testing"

	"drover/internal/workload"
)

func TestOnlyFilesThatAMoveHasLeftAreKnownToBeOld(t *testing.T) {
	for _, c := range []struct {
		what         string
		left, owners workload.Status
		want         bool
	}{
		{"left by a move", workload.Status{State: workload.Fenced, Epoch: 1}, workload.Status{Epoch: 2}, false},
		{"the owner has nothing", workload.Status{State: workload.Fenced, Epoch: 1}, workload.Status{}, true},
		{"the tree ended there", workload.Status{State: workload.Exited, Epoch: 1}, workload.Status{Epoch: 2}, true},
	} {
		if got := mayBeLast(c.left, c.owners); got != c.want {
			t.Errorf("%s: they may be the last: %t", c.what, got)
		}
	}
}
