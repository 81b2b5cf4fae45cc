package moves

import (
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

// tooLateToAbort returns the error for an abort after COMMIT. owner is the workload's current host, or "" if the
// workload was removed.
func tooLateToAbort(m record.Migration, owner string) error {
	err := errs.New(errs.Conflict, "migration %s can no longer be aborted: its verdict is %s", m.ID, m.Verdict())
	switch {
	case m.Phase == migration.RolledBack:
		return errs.New(errs.Conflict, "migration %s has been rolled back already", m.ID).WithNext("drover show %s", m.ID)
	case m.Verdict() == migration.Reclaim:
		return err.WithNext("%s is going back to %s already: drover watch %s", m.Workload, m.Source, m.ID)
	case m.Phase != migration.Done:
		return err.WithNext("wait for its end: drover watch %s; then move it back: drover migrate %s --to %s", m.ID, m.Workload, m.Source)
	}
	err = errs.New(errs.Conflict, "migration %s can no longer be aborted: it has ended, and has moved %s to %s", m.ID, m.Workload, m.Target)
	if owner != m.Target {
		return err.WithNext("it is no longer there: drover list")
	}
	return err.WithNext("to move it back: drover migrate %s --to %s", m.Workload, m.Source)
}
