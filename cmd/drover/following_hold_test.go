package main

import (
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

func TestAMoveWhoseHoldWasBrokenIsAFailure(t *testing.T) {
	broken := []reason.Reason{{Code: reason.HoldBroken, Text: "it was thawed"}}
	if err := outcome(api.Migration{Phase: migration.Done, Verdict: migration.Commit, Reasons: broken}); errs.KindOf(err) != errs.Failed {
		t.Errorf("after COMMIT: %v", err)
	}
	if err := outcome(api.Migration{Phase: migration.RolledBack, Verdict: migration.Abort, Reasons: broken}); errs.KindOf(err) != errs.Aborted {
		t.Errorf("after ABORT: %v", err)
	}
}
