package network

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"
)

// This file blocks the protected workloads of a host that is cut off, so that they send nothing when its
// network returns. They may have been recovered on another host meanwhile.
//
// A link is dead if no coordinator answers and nothing at all arrives on it, so blocking costs nothing. A workload
// stays blocked until a coordinator confirms that this host still owns it, or the link has been alive for
// ConfirmTimeout.

const (
	// unheardFor is how long the coordinators must be silent before links are checked. A recovery needs 5 seconds.
	unheardFor = 2 * time.Second
	checkEvery = 250 * time.Millisecond
	// ConfirmTimeout is how long workloads stay blocked on a link that lives again, if no coordinator answers.
	ConfirmTimeout = 15 * time.Second
)

// QuarantineHost is what a Warden acts on.
type QuarantineHost interface {
	// Protected returns the names of the protected workloads that live here, by the link that they use.
	Protected(ctx context.Context) map[string][]string
	// Hears listens briefly and reports whether anything arrives on a link.
	Hears(ctx context.Context, link string) bool
	// Mute drops what workloads send on a link, until the result is closed.
	Mute(link string, names []string) (io.Closer, error)
}

// Warden blocks and unblocks workloads. It is safe for concurrent use.
type Warden struct {
	host QuarantineHost
	log  *slog.Logger

	mu       sync.Mutex
	answered time.Time // a coordinator's last answer
	// links holds the links that died since that answer or still have blocked workloads.
	links map[string]*blocked
}

// blocked lists the workloads that are blocked on one link.
type blocked struct {
	names []string
	end   io.Closer // nil if there are none
	since time.Time
	until time.Time
}

// NewWarden returns a Warden that has blocked nothing.
func NewWarden(h QuarantineHost, log *slog.Logger) *Warden {
	return &Warden{host: h, log: log, answered: time.Now(), links: map[string]*blocked{}}
}

// Run watches the links until ctx is done, and leaves nothing blocked.
func (w *Warden) Run(ctx context.Context) {
	tick := time.NewTicker(checkEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			w.checkLinks(ctx)
		case <-ctx.Done():
			w.Answered(time.Now(), nil)
			return
		}
	}
}

func (w *Warden) checkLinks(ctx context.Context) {
	w.mu.Lock()
	unheard := w.unheardLocked()
	w.mu.Unlock()
	if unheard {
		var all sync.WaitGroup
		for link, names := range w.host.Protected(ctx) {
			all.Go(func() {
				if !w.host.Hears(ctx, link) {
					w.dead(link, names)
				}
			})
		}
		all.Wait()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for link, m := range w.links {
		if time.Now().After(m.until) {
			w.setLocked(link, nil)
		}
	}
}

func (w *Warden) unheardLocked() bool { return time.Since(w.answered) > unheardFor }

// dead blocks a dead link's workloads, but only once until a coordinator answers. Otherwise clients on a quiet network
// without coordinators would be stalled repeatedly.
func (w *Warden) dead(link string, names []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.unheardLocked() {
		return
	}
	if w.links[link] == nil {
		w.links[link] = &blocked{since: time.Now()}
		w.setLocked(link, names)
	}
	w.links[link].until = time.Now().Add(ConfirmTimeout)
}

// Answered records a coordinator's answer to a request made at asked. It unblocks all workloads except those in
// unknown, which run here although the record does not assign them to this host.
func (w *Warden) Answered(asked time.Time, unknown []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.answered = time.Now()
	for link, m := range w.links {
		if asked.Before(m.since) { // the answer may predate the outage
			continue
		}
		m.until = time.Now().Add(ConfirmTimeout)
		w.setLocked(link, slices.DeleteFunc(slices.Clone(m.names), func(name string) bool { return !slices.Contains(unknown, name) }))
		if len(m.names) == 0 {
			delete(w.links, link)
		}
	}
}

// setLocked sets the workloads that are blocked on a link. If any are blocked now, names must be a subset of them.
func (w *Warden) setLocked(link string, names []string) {
	m := w.links[link]
	if len(names) == len(m.names) {
		return
	}
	if m.end != nil {
		defer m.end.Close() // after the others are blocked anew
	}
	if m.names, m.end = nil, nil; len(names) == 0 {
		w.log.Info("no workload is muted any more", "link", link)
		return
	}
	end, err := w.host.Mute(link, names)
	if err != nil {
		w.log.Warn("workloads that may be recovered elsewhere cannot be muted", "link", link, "workloads", names, "error", err)
		return
	}
	m.names, m.end = names, end
	w.log.Warn("workloads are muted until a coordinator says that they are still this host's", "link", link, "workloads", names)
}
