package moves

import (
	"sync"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/migration"
)

// A turn lasts three times the pause that was predicted, within these bounds: a cut-over that hangs holds up no other.
const (
	shortestTurn = 2 * time.Second
	longestTurn  = 30 * time.Second
)

// Turns lets only one move of a plan cut over on each host at a time. Trees that are frozen together share the link and
// the CPUs, which lengthens every blackout. Safety does not depend on it. The zero value is ready to use.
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

// Ask acquires or releases a migration's turn according to its phase. ready means that its source asks to freeze. It
// returns the turn to wait for, or nil.
func (t *Turns) Ask(m record.Migration, ready bool, pause time.Duration, now time.Time) *Turn {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m.Phase.Decided() {
		t.endLocked(m)
		return nil
	}
	if m.Phase == migration.Admitted || m.Phase == migration.Copying && (!ready || len(m.With) > 0) { // a set does not wait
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

// mayWait reports whether a migration can wait for its turn until then. One with a strict downtime never waits, because
// it might miss its quiet moment.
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
