package moves

import (
	"drover/coordinator/record"
	"drover/internal/model/migration"
)

// Stray returns the actions, in order, that end a leftover session of a finished migration. Such a session arises when
// the request to open it arrives after the rollback.
func Stray(m record.Migration) []Action {
	switch v := m.Verdict(); v {
	case migration.Abort:
		return []Action{{Do: Decide, Verdict: v, Epoch: m.Epoch}}
	case migration.Reclaim:
		return []Action{{Do: Decide, Verdict: v, Epoch: m.Epoch + 2}}
	case migration.Commit:
		return []Action{{Do: Decide, Verdict: v, Epoch: m.Epoch + 1}, {Do: Confirm, Epoch: m.Epoch + 1}}
	}
	return nil
}
