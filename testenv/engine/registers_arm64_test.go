package engine_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/criu"
	"drover/internal/linux/proc"
	"drover/internal/model/migration"
)

// disturbances are the ways in which drover makes system calls in a thread, or has CRIU make them.
var disturbances = map[string]func(*waiting){
	"injections": func(w *waiting) {
		injector, err := startInjector()
		must(w, err)
		defer injector.Close()
		pidfd, err := unix.PidfdOpen(w.tree.Pid, 0)
		must(w, err)
		defer unix.Close(pidfd)
		for range 10 {
			made, err := injector.Userfaultfd(w.Context(), w.tree.Pid, pidfd)
			must(w, err)
			must(w, unix.Close(made.FD))
			w.works(w)
		}
	},
	"restore point": func(w *waiting) {
		w.finish(w.dump(engine.DumpRequest{Lazy: true, FinalState: migration.Running, Options: engine.Options{ClosedTCP: true}}, func() {}))
	},
	"restore point whose CRIU is killed": func(w *waiting) {
		h := w.dump(engine.DumpRequest{Lazy: true, FinalState: migration.Running, Options: engine.Options{ClosedTCP: true}}, func() {})
		must(w, unix.Kill(proc.Status(w.tree.Pid).Int("TracerPid"), unix.SIGKILL))
		<-h.Lost()
		must(w, h.Abort(w.Context()))
	},
	"rollback": func(w *waiting) { must(w, w.dump(engine.DumpRequest{Lazy: true}, func() {}).Abort(w.Context())) },
	"dump that fails at its end": func(w *waiting) {
		refusal := errors.New("not now")
		_, err := w.e.Dump(w.Context(), w.request(engine.DumpRequest{AtFreeze: func(context.Context) error { return refusal }}))
		if !errors.Is(err, refusal) {
			w.Fatal(err)
		}
	},
	"move": func(w *waiting) { w.finish(w.move(engine.DumpRequest{})) },
}

// startVectors starts testenv/victims/vectors.
func startVectors(t *testing.T, args ...string) *waiting {
	w := &waiting{T: t, outside: startOutside(t, append([]string{"vectors"}, args...)...)}
	w.e = criu.New(criu.Config{Injector: startInjector, Log: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))})
	w.waiters = map[string]waiter{"": {pid: w.tree.Pid}}
	w.works(t)
	return w
}

func TestAThreadKeepsAllItsRegisters(t *testing.T) {
	onHost(t, func() {
		for name, disturb := range disturbances {
			t.Run(name, func(t *testing.T) {
				w := startVectors(t)
				for range 3 {
					disturb(w)
					w.works(t)
					w.lastWords(t)
				}
			})
		}
		t.Run("a page for CRIU's code", func(t *testing.T) {
			w := startVectors(t, "shared")
			disturbances["rollback"](w)
			w.works(t)
			w.ends(t)
		})
	}, "./testenv/victims/vectors")
}

func TestAVectorLengthThatTheProcessorLacksIsRefused(t *testing.T) {
	onHost(t, func() {
		w := startVectors(t)
		w.finish(w.dump(engine.DumpRequest{FinalState: migration.Running}, func() {}))
		must(t, os.WriteFile(filepath.Join(w.images.Name(), "drover-registers.img"), fmt.Appendf(nil, `[{"thread":%d,"vector_length":256}]`, w.tree.Pid), 0o600))
		group, err := os.MkdirTemp(cgroups, "copy-")
		must(t, err)
		defer os.Remove(group)
		if _, err := w.e.Restore(t.Context(), engine.RestoreRequest{Images: w.images, Cgroup: group}); !errors.Is(err, engine.ErrUnsupported) {
			t.Errorf("vectors of 2048 bits: %v", err)
		}
		w.ends(t)
	}, "./testenv/victims/vectors")
}
