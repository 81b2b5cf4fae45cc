package track

import (
	"context"
	"errors"
	"log/slog"

	"drover/engine"
	"drover/engine/inject"
	"drover/internal/errs"
)

// NewWP returns the tracker that has the kernel record writes. It sets up userfaultfd's asynchronous write protection
// once per process (see inject) and reads it with PAGEMAP_SCAN. ProbeWP must have succeeded.
//
// A round reads the written pages and scans for a few milliseconds per GiB. Close also takes a few milliseconds per GiB
// and does not stop the tree. Shared memory is hashed. So are processes that cannot be watched, which are logged and
// named in RoundStats.
//
// start starts an injector (inject.Start) when a round finds new processes. It is closed at the end of that round.
func NewWP(t engine.Tree, start func() (*inject.Injector, error), log *slog.Logger) Exact {
	m := &wpMethod{start: start}
	tracker := newExact(t, m, log)
	m.watched = tracker.watched
	return tracker
}

type wpMethod struct {
	start    func() (*inject.Injector, error)
	injector *inject.Injector // nil between rounds, and until one needs it
	watched  map[int]watcher  // the tracker's
}

func (m *wpMethod) name() string { return "wp" }

func (m *wpMethod) temporary(err error) bool {
	return errors.Is(err, inject.ErrStuck) || errors.Is(err, inject.ErrTaken)
}

// endRound lets the injector exit.
func (m *wpMethod) endRound() {
	if m.injector != nil {
		m.injector.Close()
	}
	m.injector = nil
}

func (m *wpMethod) attach(ctx context.Context, pid int, inTree func(pid int) bool, st *RoundStats) (_ watcher, err error) {
	if m.injector == nil {
		if m.injector, err = m.start(); err != nil {
			return nil, err
		}
	}
	defer func() {
		if errors.Is(err, inject.ErrEnded) {
			m.endRound()
		}
	}()
	one, err := attach(ctx, m.injector, pid, inTree)
	if err != nil {
		return nil, err
	}
	st.stop(one.uffd.Stopped)
	for _, uffd := range m.inherited(pid) {
		if err := m.injector.CloseStray(ctx, pid, one.pidfd, uffd); err != nil {
			one.close()
			return nil, err
		}
	}
	return one, nil
}

// inherited returns the userfaultfds of other processes that a process has inherited.
func (m *wpMethod) inherited(pid int) (all []inject.Uffd) {
	for _, other := range m.watched {
		if w, ok := other.(*watch); ok && inject.Stray(pid, w.uffd) {
			all = append(all, w.uffd)
		}
	}
	return all
}

// checkUnwatched returns an error if a new process has inherited one of our userfaultfds. CRIU could not dump it, and the
// descriptor cannot be closed while the process is frozen.
func (m *wpMethod) checkUnwatched(pid int) error {
	if len(m.inherited(pid)) > 0 {
		return errs.New(errs.Conflict, "pid %d was forked while its parent was being watched and has inherited a userfaultfd", pid).WithNext("let the service run on; the next round closes it")
	}
	return nil
}
