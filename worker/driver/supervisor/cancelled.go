package supervisor

import (
	"context"
	"errors"
	"os"
	"path/filepath"
)

// A restart that systemd has scheduled survives Restart=no and skips the unit's conditions, so only a stop cancels it.
// Afterwards the unit looks as if its owner had stopped it. A file says that drover did, until the unit is rearmed.

func cancelledNote(unit string) string {
	return filepath.Join("/run", "drover-"+unit+".restart-cancelled")
}

// cancelRestart cancels the scheduled restart of a disarmed unit. Rearm then reports a start as wanted.
func cancelRestart(ctx context.Context, unit string) error {
	return errors.Join(os.WriteFile(cancelledNote(unit), nil, 0o644), systemd{}.Stop(ctx, unit)) //nolint:gosec // it is empty
}

// forgetCancelledRun drops what u says of a run that began just before cancelRestart stopped it. That says nothing of
// the tree before.
func (u *unit) forgetCancelledRun(name string) {
	if u.leftFirst && exists(cancelledNote(name)) {
		u.leftFirst, u.exit = false, Exit{}
	}
}
