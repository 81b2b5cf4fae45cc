package consensus

import (
	"encoding/json"
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/wait"
)

// fsm adapts the record to Raft. Raft calls it from one goroutine; mu guards the record against readers.
type fsm struct {
	mu      sync.RWMutex
	state   *record.State
	changed wait.Signal
	// outdated is set by the first command that this release does not know, or by stop. The state then stays as it is.
	outdated error
	stopped  chan struct{} // closed when outdated is set
	// level is that of state. It can be read while the record is being read.
	level atomic.Int64
	// generation is that of state. No command changes it.
	generation atomic.Uint64
}

func newFSM() *fsm {
	return &fsm{state: record.New(), stopped: make(chan struct{})}
}

// Apply returns nil or the error with which the record refused the command.
func (f *fsm) Apply(l *raft.Log) any {
	var c record.Command
	if err := json.Unmarshal(l.Data, &c); err != nil {
		return errs.New(errs.Invalid, "decode log entry %d: %w", l.Index, err)
	}
	c.Term = l.Term
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.outdated != nil {
		return f.outdated
	}
	if err := f.state.Apply(l.Index, c); err != nil {
		if errors.Is(err, record.ErrUnknownType) { // to skip it and go on would make this record differ from the others'
			f.outdated = errs.New(errs.Failed, "%w", err).WithNext("start the release of drover that the other coordinators run")
			close(f.stopped)
		}
		return err
	}
	f.level.Store(int64(f.state.Level()))
	f.changed.Broadcast()
	return nil
}

// stop makes the node useless for a reason. Only the first reason is kept.
func (f *fsm) stop(why error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.outdated == nil {
		f.outdated = why
		close(f.stopped)
	}
}

func (f *fsm) hasStopped() bool {
	select {
	case <-f.stopped:
		return true
	default:
		return false
	}
}

func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.outdated != nil {
		return nil, f.outdated
	}
	return snapshot{f.state.Clone()}, nil
}

func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	state, err := record.Load(r)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state = state
	f.generation.Store(state.Generation())
	f.level.Store(int64(state.Level()))
	f.changed.Broadcast()
	return nil
}

// snapshot is a view of the record that no later command changes.
type snapshot struct{ state *record.State }

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.state.Save(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (snapshot) Release() {}
