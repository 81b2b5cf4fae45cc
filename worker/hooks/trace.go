package hooks

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	workerapi "drover/worker/api"
)

// phase names a function of Dump or Restore in the log.
type phase string

const (
	before       phase = "before"
	beforeCopy   phase = "before-copy"
	whileFrozen  phase = "while-frozen"
	engineReady  phase = "engine-ready"
	imagesReady  phase = "images-ready"
	inEngine     phase = "engine" // the engine's own work
	after        phase = "after"
	undo         phase = "undo"
	cleanup      phase = "cleanup"
	beforeCommit phase = "before-commit"
)

// These steps are timed like hooks, although they are none.
const (
	engineDump    Name = "dump"            // from the freeze until the images are written and all concurrent steps have ended
	lastCopy      Name = "last-copy"       // the caller's DumpRequest.AtFreeze
	engineRestore Name = "restore"         // from the complete images until the tree is held
	engineRestart Name = "restart-restore" // from ErrRestart until the engine is ready again
)

// Trace holds the timings of one dump or restore. The zero value is ready, and it is safe for concurrent use.
type Trace struct {
	mu      sync.Mutex
	timings []timing // in the order in which they ended
}

type timing struct {
	name  Name
	phase phase
	took  time.Duration
}

type traceKey struct{}

// WithTrace returns a context that makes a dump or restore record its timings in t, in place of any earlier ones.
func WithTrace(ctx context.Context, t *Trace) context.Context {
	return context.WithValue(ctx, traceKey{}, t)
}

// emptyTrace clears and returns the Trace of ctx, or returns a new one.
func emptyTrace(ctx context.Context) *Trace {
	t, ok := ctx.Value(traceKey{}).(*Trace)
	if !ok {
		return new(Trace)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timings = nil
	return t
}

func (t *Trace) add(name Name, p phase, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timings = append(t.timings, timing{name, p, took})
}

// start begins a timing, which stop records.
func (t *Trace) start(name Name, p phase) (stop func()) {
	begun := time.Now()
	return func() { t.add(name, p, time.Since(begun)) }
}

// time calls f, and records how long it took.
func (t *Trace) time(name Name, p phase, f func() error) error {
	defer t.start(name, p)()
	return f()
}

// Pause returns the steps that ran while the tree was paused, in the order in which they first ended. The phases of a hook
// are added up, but those that ran concurrently with the dump are kept apart from the others.
func (t *Trace) Pause() (steps []workerapi.PauseStep) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.timings {
		if m.phase == before || m.phase == engineReady {
			continue
		}
		step := workerapi.PauseStep{Name: string(m.name), Took: m.took, Concurrent: m.phase == beforeCopy || m.phase == whileFrozen}
		same := func(s workerapi.PauseStep) bool { return s.Name == step.Name && s.Concurrent == step.Concurrent }
		if i := slices.IndexFunc(steps, same); i >= 0 {
			steps[i].Took += step.Took
		} else {
			steps = append(steps, step)
		}
	}
	return steps
}

// LogValue implements slog.LogValuer. It lists every timing as HOOK.PHASE.
func (t *Trace) LogValue() slog.Value {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make([]slog.Attr, len(t.timings))
	for i, m := range t.timings {
		all[i] = slog.Duration(string(m.name)+"."+string(m.phase), m.took)
	}
	return slog.GroupValue(all...)
}
