package record

import (
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

func TestARepeatIsDueOnlyAfterAFailureThatAColdMoveMayAvoid(t *testing.T) {
	for code, isDue := range map[string]bool{
		reason.HostFailed: true, reason.CutOverTooLong: true, reason.NeverRan: true, reason.KilledOnTarget: true, reason.FailedOnTarget: true,
		reason.AskedFor: false, reason.DeadlinePassed: false, reason.HostRebooted: false,
	} {
		first, abort := admit("m"), step(migration.Admitted, 1, migration.EvAbort)
		first.Request, abort.Code = &api.MigrateRequest{}, code
		b := settled(t).do(Format{To: 10}, first, abort, step(migration.Aborted, 1, migration.EvUndone))
		if b.Migrations["m"].IsOver() == isDue {
			t.Errorf("after %s it has %+v", code, b.Migrations["m"].Repeat)
		}
		next := admit("n")
		next.Repeats = "m"
		if err := b.try(next); (err == nil) != isDue || isDue && b.Migrations["m"].Repeat != (api.Repeat{Migration: "n"}) {
			t.Errorf("after %s its repeat gets %v, and it has %+v", code, err, b.Migrations["m"].Repeat)
		}
		if err := b.try(NoRepeat{Migration: "m"}); errs.KindOf(err) != errs.Conflict {
			t.Errorf("after %s a settled repeat is given up: %v", code, err)
		}
	}
}
