package wait

import "sync"

// This file wakes goroutines that wait for a change. Unlike sync.Cond, it can be used in a select.

// Signal announces changes of some state. The zero value is ready to use, and its methods are safe for concurrent use.
//
// To miss no change, a waiter calls Next before it reads the state, or while it holds the state's lock.
type Signal struct {
	mu   sync.Mutex
	next chan struct{} // nil if Next has not been called since the last Broadcast
}

// Next returns a channel that the next Broadcast closes.
func (s *Signal) Next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

// Broadcast wakes all current waiters.
func (s *Signal) Broadcast() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}
