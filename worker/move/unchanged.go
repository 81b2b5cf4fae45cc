package move

import (
	"context"
	"time"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/move/rules"
)

// A RECLAIM goes back to the source's files, so the target has to prove that its own have not changed. It does so only
// for a tree of which no process is left, which rules out a race. A member of a set that keeps files and still runs may
// write at any time, so it rules a RECLAIM out.

// searchWithin bounds the search for changes. Files that take longer count as changed.
const searchWithin = 10 * time.Second

// examineFiles finds out what a tree has done to its files. No process of it may be left.
func (t *target) examineFiles(ctx context.Context) {
	if !t.req.Spec.KeepsFiles() || !t.snapshot().Ran || t.unchanged.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, searchWithin)
	defer cancel()
	changed, err := t.host.cfg.Services.FilesChanged(ctx, t.req.Migration, t.heldAt)
	if err != nil {
		t.log.Error("the files of a tree that has ended are not all there", "error", err)
		t.update(func(st *rules.Session) { st.Files = workerapi.FilesIncomplete })
		return
	}
	t.log.Info("the files of a tree that has ended were examined", "changed", changed)
	t.unchanged.Store(!changed)
}

// noteUnchangedLocked reports whether a target's tree has ended without changing its files. It also lets the other members
// of the set know.
func (s *session) noteUnchangedLocked() bool {
	st := &s.history.state
	if st.NeverRan {
		s.unchanged.Store(true)
	}
	return st.Role == migration.Target && st.Gone && s.isUnchanged()
}

func (s *session) isUnchanged() bool { return !s.req.Spec.KeepsFiles() || s.unchanged.Load() }

// othersAreUnchanged reports whether no other member of the set has changed its files, or can still do so.
func (s *session) othersAreUnchanged() bool {
	if s.req.Source.Host == "" { // the journal has lost the request, and with it the members
		return false
	}
	for _, id := range s.req.With {
		if other, err := s.host.find(id); err != nil || !other.isUnchanged() {
			return false
		}
	}
	return true
}

// mayHaveWritten reports whether a target's files may have writes that exist nowhere else.
func (s *session) mayHaveWritten() bool {
	st := s.snapshot()
	return st.Role == migration.Target && st.Ran && !s.isUnchanged()
}

// setFilesAside keeps a rollback from removing files that the tree may have written. Only a person's decision, or a leader
// of protocol.Previous, leads to such a rollback.
func (t *target) setFilesAside(ctx context.Context) error {
	if !t.mayHaveWritten() {
		return nil
	}
	if err := t.reservation.Kill(ctx); err != nil {
		return err
	}
	t.examineFiles(ctx)
	if !t.mayHaveWritten() {
		return nil
	}
	return t.host.cfg.Services.SetFilesAside(ctx, t.req.Migration)
}
