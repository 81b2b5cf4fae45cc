package drive

import (
	"sync"
	"time"

	"drover/coordinator/record"
	"drover/internal/migration"
)

// A turn lasts three times the pause that was predicted, within these bounds: a cut-over that hangs holds up no other.
const (
	shortestTurn = 2 * time.Second
	longestTurn  = 30 * time.Second
)

// Turns lets the moves of plans cut over one at a time on each host: trees that are frozen together share a link and
// processors, and each stands still for longer. Only speed depends on it. The zero value is ready to use.
type Turns struct {
	mu     sync.Mutex
	byHost map[string]*Turn
}

// Turn is one migration's time to cut over.
type Turn struct {
	Migration migration.ID
	Until     time.Time
	Over      chan struct{} // closed when it ends
}

// Ask takes or ends a migration's turn, as its phase calls for; ready says that its source asks to freeze. It returns
// the turn that the migration must wait for, nil if none.
func (t *Turns) Ask(m record.Migration, ready bool, pause time.Duration, now time.Time) *Turn {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m.Phase.Decided() {
		t.endLocked(m)
		return nil
	}
	if m.Phase == migration.Admitted || m.Phase == migration.Copying && !ready {
		return nil
	}
	begun := m.Entered(migration.Frozen)
	if begun.IsZero() {
		begun = now
	}
	for _, host := range []string{m.Source, m.Target} {
		switch other := t.byHost[host]; {
		case other == nil || other.Migration != m.ID && !now.Before(other.Until):
		case other.Migration != m.ID && mayWait(m, other.Until):
			return other
		default:
			return nil
		}
	}
	if t.byHost == nil {
		t.byHost = map[string]*Turn{}
	}
	turn := &Turn{m.ID, begun.Add(min(max(3*pause, shortestTurn), longestTurn)), make(chan struct{})}
	t.byHost[m.Source], t.byHost[m.Target] = turn, turn
	return nil
}

// mayWait says whether a migration waits for its turn until then. A strict one does not: its quiet moment may pass.
func mayWait(m record.Migration, until time.Time) bool {
	strict := m.Options.DowntimeStrict != nil && *m.Options.DowntimeStrict
	return m.Phase == migration.Copying && m.Plan != "" && !strict && until.Add(longestTurn).Before(m.Deadline)
}

func (t *Turns) endLocked(m record.Migration) {
	var own *Turn
	for _, host := range []string{m.Source, m.Target} {
		if turn := t.byHost[host]; turn != nil && turn.Migration == m.ID {
			own = turn
			delete(t.byHost, host)
		}
	}
	if own != nil {
		close(own.Over)
	}
}
