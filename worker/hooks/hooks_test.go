package hooks

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

const ms = time.Millisecond

// script is an engine, its hold and a maker of hooks. It records their calls, such as "network.after".
type script struct {
	engine.Engine
	engine.Hold
	fails map[string]error
	takes map[string]time.Duration

	mu     sync.Mutex
	calls  []string
	cgroup string // of the last restore
	lazy   bool   // likewise
}

func (s *script) call(name Name, what string) error {
	key := string(name) + "." + what
	wait.Sleep(context.Background(), s.takes[key])
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls = append(s.calls, key)
	return s.fails[key]
}

func (s *script) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	if err := req.AtFreeze(ctx); err != nil {
		return nil, err
	}
	return s, s.call("engine", "dump")
}

func (s *script) Restore(ctx context.Context, req engine.RestoreRequest) (_ engine.Hold, err error) {
	s.cgroup = req.Cgroup
	if s.lazy, err = req.AtReady(ctx); err != nil {
		return nil, errs.New(errs.KindOf(err), "%s", err.Error()) // as from another process
	}
	return s, s.call("engine", "restore")
}

func (s *script) Stats() engine.Stats { return engine.Stats{} }

func (s *script) Abort(ctx context.Context) error {
	return errors.Join(ctx.Err(), s.call("engine", "abort"))
}

func (s *script) Commit(context.Context) (engine.Stats, error) {
	return engine.Stats{}, s.call("engine", "commit")
}

// with returns an engine that has hooks of those names, with all phases.
func (s *script) with(names ...Name) Engine {
	var dumps []Dump
	var restores []Restore
	for _, n := range names {
		undo, cleanup := func() error { return s.call(n, "undo") }, func(error) { s.call(n, "cleanup") }
		dumps = append(dumps, Dump{
			Name: n, Undo: undo, Cleanup: cleanup,
			Before:      func(context.Context, *engine.DumpRequest) error { return s.call(n, "before") },
			BeforeCopy:  func(context.Context) { s.call(n, "copy") },
			WhileFrozen: func(engine.DumpRequest) error { return s.call(n, "frozen") },
			After:       func(engine.DumpRequest, engine.Hold) error { return s.call(n, "after") },
		})
		restores = append(restores, Restore{
			Name: n, Undo: undo, Cleanup: cleanup,
			Before:       func(context.Context, *engine.RestoreRequest) error { return s.call(n, "before") },
			EngineReady:  func(engine.RestoreRequest) error { return s.call(n, "ready") },
			ImagesReady:  func(engine.RestoreRequest) error { return s.call(n, "images") },
			After:        func(engine.RestoreRequest, engine.Hold) error { return s.call(n, "after") },
			BeforeCommit: func() error { return s.call(n, "commit") },
		})
	}
	return Engine{s, func() []Dump { return dumps }, func() []Restore { return restores }, slog.New(slog.DiscardHandler)}
}

func (s *script) dump(ctx context.Context, names ...Name) error {
	_, err := s.with(names...).Dump(ctx, engine.DumpRequest{AtFreeze: func(context.Context) error { return s.call("caller", "copy") }})
	return err
}

// restore also commits.
func (s *script) restore(ctx context.Context, names ...Name) error {
	hold, err := s.with(names...).Restore(ctx, engine.RestoreRequest{AtReady: func(context.Context) (bool, error) { return true, s.call("caller", "wait") }})
	if err == nil {
		_, err = hold.Commit(ctx)
	}
	return err
}

func (s *script) called(t *testing.T, want string) {
	t.Helper()
	if !slices.Equal(s.calls, strings.Fields(want)) {
		t.Errorf("\n got %v\nwant %v", s.calls, strings.Fields(want))
	}
}

func TestADumpRunsItsHooksInOrderAndUnwindsAFailure(t *testing.T) {
	const (
		frozen  = "pod.before network.before pod.copy network.copy caller.copy network.frozen pod.frozen "
		cleaned = " network.cleanup pod.cleanup"
	)
	for failing, want := range map[string]string{
		"nothing":        frozen + "engine.dump network.after network.cleanup pod.after pod.cleanup",
		"pod.before":     "pod.before",
		"network.before": "pod.before network.before pod.cleanup",
		"caller.copy":    frozen + cleaned,
		"network.frozen": frozen + cleaned,
		"engine.dump":    frozen + "engine.dump" + cleaned,
		"network.after":  frozen + "engine.dump network.after network.undo engine.abort" + cleaned,
		"pod.after":      frozen + "engine.dump network.after network.cleanup pod.after pod.undo network.undo engine.abort pod.cleanup",
	} {
		t.Run(failing, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &script{fails: map[string]error{failing: engine.ErrMoment}, takes: map[string]time.Duration{"network.frozen": ms, "pod.frozen": 2 * ms}}
				if err := s.dump(t.Context(), Network, Pod); errors.Is(err, engine.ErrMoment) == (failing == "nothing") {
					t.Errorf("got %v", err)
				}
				s.called(t, want)
			})
		})
	}
}

func TestARestoreRunsItsHooksInOrderAndUnwindsAFailure(t *testing.T) {
	const (
		waited   = "network.before pod.before pod.ready network.ready caller.wait "
		restored = waited + "network.images pod.images engine.restore "
		held     = restored + "pod.after pod.cleanup network.after network.cleanup "
		cleaned  = " pod.cleanup network.cleanup"
	)
	for failing, want := range map[string]string{
		"nothing":        held + "network.commit pod.commit engine.commit",
		"pod.before":     "network.before pod.before network.cleanup",
		"pod.ready":      "network.before pod.before pod.ready" + cleaned,
		"caller.wait":    waited + cleaned,
		"network.images": waited + "network.images" + cleaned,
		"engine.restore": restored + cleaned,
		"pod.after":      restored + "pod.after pod.undo engine.abort" + cleaned,
		"network.commit": held + "network.commit",
	} {
		t.Run(failing, func(t *testing.T) {
			s := &script{fails: map[string]error{failing: errs.New(errs.Refused, "no")}}
			if err := s.restore(t.Context(), Pod, Network); (errs.KindOf(err) == errs.Refused) == (failing == "nothing") {
				t.Errorf("got %v", err)
			}
			s.called(t, want)
		})
	}
}

func TestATreeResumesEvenIfTheCallerHasLeftAndAnUndoFails(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	s := &script{fails: map[string]error{"pod.after": os.ErrInvalid, "pod.undo": os.ErrClosed}}
	err := s.dump(ctx, Pod, Network)
	if !errors.Is(err, os.ErrInvalid) || !errors.Is(err, os.ErrClosed) || errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if !slices.Contains(s.calls, "network.undo") || !slices.Contains(s.calls, "engine.abort") {
		t.Errorf("it called %v", s.calls)
	}
}

func TestOfConcurrentFailuresTheCallersCountsAndThenTheFirstInTheList(t *testing.T) {
	s := &script{fails: map[string]error{"caller.copy": os.ErrClosed, "pod.frozen": os.ErrInvalid, "network.frozen": engine.ErrMoment}}
	for _, want := range []error{os.ErrClosed, os.ErrInvalid} {
		if err := s.dump(t.Context(), Network, Pod); !errors.Is(err, want) || errors.Is(err, engine.ErrMoment) {
			t.Errorf("got %v, want %v", err, want)
		}
		delete(s.fails, "caller.copy")
	}
}

func TestARestartRepeatsOnlyTheHooksBelow(t *testing.T) {
	const untilEngine = `pod.before sandbox.before sandbox.ready pod.ready caller.wait pod.images sandbox.cleanup
		sandbox.before sandbox.ready sandbox.images engine.restore `
	s := &script{fails: map[string]error{"pod.images": ErrRestart}}
	if err := s.restore(t.Context(), Pod, Sandbox); err != nil || !s.lazy {
		t.Errorf("lazy is %v: %v", s.lazy, err)
	}
	s.called(t, untilEngine+"sandbox.after sandbox.cleanup pod.after pod.cleanup pod.commit sandbox.commit engine.commit")

	s.calls, s.fails["engine.restore"] = nil, engine.ErrLost
	if err := s.restore(t.Context(), Pod, Sandbox); !errors.Is(err, engine.ErrLost) {
		t.Errorf("got %v", err)
	}
	s.called(t, untilEngine+"sandbox.cleanup pod.cleanup")
}

func TestAChangedRequestReachesOnlyTheHooksBelowAndTheEngine(t *testing.T) {
	s := &script{}
	hook := func(n Name) Restore {
		return Restore{
			Name:   n,
			Before: func(_ context.Context, req *engine.RestoreRequest) error { req.Cgroup += "/" + string(n); return nil },
			After:  func(req engine.RestoreRequest, _ engine.Hold) error { return s.call(n, req.Cgroup) },
		}
	}
	e := s.with()
	e.RestoreHooks = func() []Restore { return []Restore{hook(Pod), hook(Network), {Name: Sandbox}} }
	if _, err := e.Restore(t.Context(), engine.RestoreRequest{Lazy: true}); err != nil || s.cgroup != "/network/pod" || !s.lazy {
		t.Errorf("the engine got %q, lazy %v: %v", s.cgroup, s.lazy, err)
	}
	s.called(t, "engine.restore pod./network/pod network./network")
}

func TestAHookWithoutAPlaceIsRefusedBeforeAnythingRuns(t *testing.T) {
	for _, names := range [][]Name{{Network, "unlisted"}, {Network, Pod, Network}} {
		s := &script{}
		for _, err := range []error{s.dump(t.Context(), names...), s.restore(t.Context(), names...)} {
			if errs.KindOf(err) != errs.Invalid {
				t.Errorf("%v: %v", names, err)
			}
		}
		s.called(t, "")
	}
}

func TestATraceHasWhatRanInThePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{takes: map[string]time.Duration{
			"network.before": time.Hour, "network.ready": time.Hour, "caller.wait": time.Hour,
			"network.frozen": 7 * ms, "pod.frozen": 8 * ms, "caller.copy": 9 * ms, "engine.dump": ms,
			"network.images": 3 * ms, "engine.restore": 20 * ms, "network.after": 2 * ms,
		}}
		var trace Trace
		ctx := WithTrace(t.Context(), &trace)
		has := func(err error, want ...workerapi.PauseStep) {
			t.Helper()
			got := slices.DeleteFunc(trace.Pause(), func(s workerapi.PauseStep) bool { return s.Took == 0 })
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("got %v, want %v: %v", got, want, err)
			}
		}
		step := func(name string, took int, concurrent bool) workerapi.PauseStep {
			return workerapi.PauseStep{Name: name, Took: time.Duration(took) * ms, Concurrent: concurrent}
		}
		// The dump takes as long as the slowest of the concurrent steps, not as their sum.
		has(s.dump(ctx, Network, Pod),
			step("pod", 8, true), step("network", 7, true), step("last-copy", 9, true), step("dump", 10, false), step("network", 2, false))
		has(s.restore(ctx, Network), step("network", 5, false), step("restore", 20, false))
		if logged := trace.LogValue().String(); !strings.Contains(logged, "network.before=1h") {
			t.Errorf("the log has %s", logged)
		}
	})
}
