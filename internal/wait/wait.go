// Package wait owns waiting that a context can end: sleeping, polling, backing off and receiving. Start with Sleep.
package wait

import (
	"context"
	"time"
)

// Sleep waits for d and returns true. It returns false as soon as ctx is done.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// On waits for a value from c or for its closing. It returns ctx's error if that is done first.
func On[T any](ctx context.Context, c <-chan T) error {
	select {
	case <-c:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// For waits for d. It is for work that nothing may cancel.
func For(d time.Duration) { <-time.After(d) }

// Until calls done at once and then after each pause, until it returns true. It returns false if ctx is done first.
func Until(ctx context.Context, pause time.Duration, done func() bool) bool {
	for !done() {
		if !Sleep(ctx, pause) {
			return false
		}
	}
	return true
}

// WithGrace returns a context that ends d after ctx does. It is for work that is better finished than undone.
func WithGrace(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		Sleep(longer, d)
		cancel()
	})
	return longer, func() {
		stop()
		cancel()
	}
}

// Backoff returns the pause that follows last: twice as long, at least first and at most longest. Before the first
// pause, last is 0.
func Backoff(last, first, longest time.Duration) time.Duration {
	return min(max(2*last, first), longest)
}
