package moves

import (
	"strings"
	"testing"

	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

func TestAnAbortThatComesTooLateAdvisesWhatCanStillBeDone(t *testing.T) {
	for _, c := range []struct {
		phase       migration.Phase
		owner       string
		waits, back bool
	}{
		{migration.Released, "beta", true, true},
		{migration.Reclaimed, "alpha", true, false},
		{migration.Done, "beta", false, true},
		{migration.Done, "alpha", false, false},
		{migration.Done, "", false, false},
	} {
		err := tooLateToAbort(record.Migration{ID: "m", Workload: "web", Source: "alpha", Target: "beta", Phase: c.phase}, c.owner)
		next := errs.NextOf(err)
		if errs.KindOf(err) != errs.Conflict || strings.Contains(next, "drover watch m") != c.waits || strings.Contains(next, "drover migrate web --to alpha") != c.back {
			t.Errorf("%+v gives %v: %s", c, err, next)
		}
	}
}
