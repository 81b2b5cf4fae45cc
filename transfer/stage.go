package transfer

import (
	"context"

	"drover/internal/wait"
)

// stage processes items in parallel and preserves their order. One goroutine calls put, any number call work, and one
// calls each. All return when ctx is done.
type stage[T any] struct {
	jobs  chan *ticket[T]
	queue chan *ticket[T]
	room  chan struct{} // has one element for each item in queue that was put
}

type ticket[T any] struct {
	item T
	done chan struct{} // nil if it needs no work
}

// extraQueued is how many items that need no work a stage holds. They are small, and a short queue would make the goroutines
// take turns for each.
const extraQueued = 128

// newStage makes a stage that holds depth items besides those being worked on.
func newStage[T any](depth int) *stage[T] {
	return &stage[T]{jobs: make(chan *ticket[T], depth), queue: make(chan *ticket[T], depth+extraQueued), room: make(chan struct{}, depth)}
}

func (s *stage[T]) put(ctx context.Context, item T) error {
	select {
	case s.room <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	t := &ticket[T]{item, make(chan struct{})}
	for _, c := range []chan *ticket[T]{s.queue, s.jobs} {
		select {
		case c <- t:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// pass queues an item that needs no work.
func (s *stage[T]) pass(ctx context.Context, item T) error {
	select {
	case s.queue <- &ticket[T]{item: item}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// work calls f on queued items until ctx is done.
func (s *stage[T]) work(ctx context.Context, f func(T)) {
	for {
		select {
		case t := <-s.jobs:
			f(t.item)
			close(t.done)
		case <-ctx.Done():
			return
		}
	}
}

// each calls f on the finished items in order, until f fails or ctx is done.
func (s *stage[T]) each(ctx context.Context, f func(T) error) error {
	for {
		select {
		case t := <-s.queue:
			if t.done != nil {
				<-s.room
				if wait.On(ctx, t.done) != nil {
					return context.Cause(ctx)
				}
			}
			if err := f(t.item); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
