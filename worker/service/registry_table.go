package service

import (
	"maps"
	"slices"
	"sync"
)

// Table holds one T for each workload, so that other packages need not add their state to Entry. Its zero value is
// ready for concurrent use. The values need their own synchronisation.
type Table[T any] struct {
	mu sync.Mutex
	of map[*Entry]*T
}

// Of returns the value for a workload. At first that is the zero value.
func (t *Table[T]) Of(e *Entry) *T {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.of == nil {
		t.of = map[*Entry]*T{}
	}
	if t.of[e] == nil {
		t.of[e] = new(T)
	}
	return t.of[e]
}

// All returns the values that Of has made, in no order.
func (t *Table[T]) All() []*T {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.of))
}
