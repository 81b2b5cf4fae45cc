// Package wait owns waiting where no event can be waited for: sleeping, polling and backing off. Start with Sleep.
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

// Backoff returns the pause that follows last: twice as long, at least first and at most longest. Before the first
// pause, last is 0.
func Backoff(last, first, longest time.Duration) time.Duration {
	return min(max(2*last, first), longest)
}
