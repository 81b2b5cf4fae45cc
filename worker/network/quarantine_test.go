package network

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// host has db and web on one link.
type host struct {
	mu     sync.Mutex
	cut    bool
	blocks map[*block]bool
}

type block struct {
	host  *host
	names string
}

func (*host) Protected(context.Context) map[string][]string {
	return map[string][]string{"eth0": {"db", "web"}}
}

func (h *host) Hears(context.Context, string) (hears bool) {
	h.locked(func() { hears = !h.cut })
	return hears
}

func (h *host) Mute(_ string, names []string) (io.Closer, error) {
	m := &block{h, strings.Join(names, " ")}
	h.locked(func() { h.blocks[m] = true })
	return m, nil
}

func (m *block) Close() error {
	m.host.locked(func() { delete(m.host.blocks, m) })
	return nil
}

func (h *host) locked(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

func TestWhoIsBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &host{blocks: map[*block]bool{}}
		w := NewWarden(h, slog.New(slog.DiscardHandler))
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go w.Run(ctx)
		begun := time.Now()
		cut, heal := func() { h.locked(func() { h.cut = true }) }, func() { h.locked(func() { h.cut = false }) }
		answer := func(unknown ...string) func() { return func() { w.Answered(time.Now(), unknown) } }
		for _, step := range []struct {
			what    string
			do      func()
			wait    time.Duration
			blocked string
		}{
			{"only the coordinators are gone", heal, time.Hour, ""},
			{"they are back", answer(), 0, ""},
			{"the link has just died", cut, time.Second, ""},
			{"it stays dead", cut, time.Hour, "db web"},
			{"it lives again", heal, time.Second, "db web"},
			{"an old answer comes", func() { w.Answered(begun, nil) }, time.Second, "db web"},
			{"db was recovered elsewhere", answer("db"), ConfirmTimeout - time.Second, "db"},
			{"db is not fenced yet", answer("db"), ConfirmTimeout - time.Second, "db"},
			{"db is fenced", answer(), 0, ""},
			{"the link dies again", cut, 3 * time.Second, "db web"},
			{"it lives, and no coordinator answers", heal, ConfirmTimeout + time.Second, ""},
			{"it is quiet, and still none answers", cut, time.Hour, ""},
			{"one has answered, and the link is dead", answer(), 3 * time.Second, "db web"},
			{"the worker stops", stop, 0, ""},
		} {
			step.do()
			time.Sleep(step.wait) //nolint:forbidigo // a bubble's time
			synctest.Wait()
			blocked := ""
			h.locked(func() {
				for m := range h.blocks {
					blocked += m.names
				}
			})
			if blocked != step.blocked {
				t.Fatalf("%s: %q are muted, want %q", step.what, blocked, step.blocked)
			}
		}
	})
}
