package web

import (
	"maps"
	"sync"
	"time"
)

// recent remembers answers that cost a host more than a refresh of the page should.
type recent struct {
	mu      sync.Mutex
	answers map[string]answer
}

type answer struct {
	until time.Time
	get   func() any
}

// recall returns the answer that is kept under a key, or asks and keeps that. Concurrent callers share one question.
func recall[T any](r *recent, key string, keep time.Duration, ask func() T) T {
	r.mu.Lock()
	now := time.Now()
	maps.DeleteFunc(r.answers, func(_ string, a answer) bool { return now.After(a.until) })
	a, known := r.answers[key]
	if !known {
		a = answer{now.Add(keep), sync.OnceValue(func() any { return ask() })}
		r.answers[key] = a
	}
	r.mu.Unlock()
	v, _ := a.get().(T) // a key always has the same type
	return v
}

// forget drops all answers, after an action.
func (r *recent) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.answers)
}
