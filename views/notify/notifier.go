// Package notify watches a cluster and delivers its events to a command or a webhook, with retries.
//
// Start with Run. events.go finds the events, receivers.go delivers one.
package notify

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/internal/errs"
	"drover/internal/wait"
	"drover/views"
)

const (
	maxQueued    = 20_000
	firstBackoff = time.Second
	maxBackoff   = 30 * time.Second
)

// Options configure Run.
type Options struct {
	Snapshot  func(context.Context) (views.Snapshot, error)
	Deliver   Receiver
	Log       *slog.Logger
	Only      []string      // types, or their parts before the dot; none is all
	Every     time.Duration // from one snapshot to the next
	RetryFor  time.Duration // an event that fails when it has waited so long is dropped
	StateFile string        // "" keeps nothing over a restart
}

// Check validates the options.
func (o Options) Check() error {
	for _, want := range o.Only {
		if !slices.ContainsFunc(Types, func(typ string) bool { return matches(typ, want) }) {
			return errs.New(errs.Invalid, "--only: %q is not a type of event", want).
				WithNext("choose from %s", strings.Join(Types, ", "))
		}
	}
	if o.Every < time.Second || o.Every > 10*time.Minute {
		return errs.New(errs.Invalid, "--every %s is not between 1s and 10m", o.Every)
	}
	if o.RetryFor < 0 {
		return errs.New(errs.Invalid, "--retry-for %s is negative", o.RetryFor)
	}
	return nil
}

func matches(typ, want string) bool { return typ == want || strings.HasPrefix(typ, want+".") }

type notifier struct {
	Options
	wake chan struct{}

	mu      sync.Mutex
	state   state
	unsaved bool
}

// Run delivers events until ctx ends. A slow receiver does not hold up the watching. Events about one subject keep
// their order, and an event that keeps failing does not block those about other subjects. Run fails if a
// webhook answers that it is gone for good.
func Run(ctx context.Context, o Options) error {
	n := &notifier{Options: o, wake: make(chan struct{}, 1)}
	if err := n.state.load(o.StateFile); err != nil {
		return err
	}
	if err := n.state.save(o.StateFile); err != nil {
		return err
	}
	delivering, ctx := errgroup.WithContext(ctx)
	delivering.Go(func() error { return n.deliverAll(ctx) })
	for ; ctx.Err() == nil; wait.Sleep(ctx, o.Every) {
		n.poll(ctx)
	}
	gone := delivering.Wait()
	if len(n.state.Queue) > 0 && o.StateFile == "" {
		o.Log.Warn("dropped undelivered events; --state would keep them", "events", len(n.state.Queue))
	}
	return errors.Join(gone, n.state.save(o.StateFile))
}

// poll queues the events of one snapshot. It saves them before any is delivered, so a crash leaves their IDs unchanged.
func (n *notifier) poll(ctx context.Context) {
	s, err := n.Snapshot(ctx)
	if ctx.Err() != nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	begun := n.state.Seen != nil
	if err != nil {
		n.queueLocked(n.state.failed(err, time.Now()))
	} else {
		n.queueLocked(n.state.next(s, time.Now()))
	}
	if !begun && n.state.Seen != nil {
		n.unsaved = true
		n.Log.Info("watching", "cluster", n.state.Cluster)
	}
	if n.unsaved {
		err := n.state.save(n.StateFile)
		if n.unsaved = err != nil; n.unsaved {
			n.Log.Error("cannot save the state", "error", err)
		}
	}
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

func (n *notifier) queueLocked(events []Event) {
	dropped := 0
	for _, e := range events {
		n.unsaved = true
		switch {
		case len(n.Only) > 0 && !slices.ContainsFunc(n.Only, func(want string) bool { return matches(e.Type, want) }):
		case len(n.state.Queue) >= maxQueued:
			dropped++
		default:
			n.state.Queue = append(n.state.Queue, queued{e, time.Now()})
		}
	}
	if dropped > 0 {
		n.Log.Error("dropped events because the queue is full", "events", dropped)
	}
}

func (n *notifier) deliverAll(ctx context.Context) error {
	for backoff := firstBackoff; ctx.Err() == nil; {
		e, ok := n.head()
		if !ok {
			select {
			case <-ctx.Done():
			case <-n.wake:
			}
			continue
		}
		err := n.Deliver(ctx, e.Event)
		var said rejection
		errors.As(err, &said)
		switch {
		case err == nil:
			n.removeHead()
			backoff = firstBackoff
		case ctx.Err() != nil:
		case said.gone:
			return errs.New(errs.NotFound, "%w, so it takes no more events", err).
				WithNext("make a new webhook, and start the notifier with its address")
		case time.Since(e.Queued) >= n.RetryFor:
			n.Log.Error("gave up an event", "event", e.ID, "text", e.Text, "error", err)
			n.removeHead()
			wait.Sleep(ctx, said.after)
		default:
			delay := max(backoff, said.after)
			n.Log.Warn("delivery failed and will be tried again", "event", e.ID, "in", delay, "error", err)
			wait.Sleep(ctx, delay)
			backoff = wait.Backoff(backoff, firstBackoff, maxBackoff)
			n.postponeHead()
		}
	}
	return nil
}

func (n *notifier) head() (queued, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.state.Queue) == 0 {
		return queued{}, false
	}
	return n.state.Queue[0], true
}

func (n *notifier) removeHead() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.state.Queue, n.unsaved = n.state.Queue[1:], true
}

// postponeHead moves the first event to the end of the queue, with all others about its subject.
func (n *notifier) postponeHead() {
	n.mu.Lock()
	defer n.mu.Unlock()
	var same, others []queued
	for _, e := range n.state.Queue {
		if e.Subject == n.state.Queue[0].Subject {
			same = append(same, e)
		} else {
			others = append(others, e)
		}
	}
	n.state.Queue = slices.Concat(others, same)
}
