package transfer

import (
	"context"
	"sync"

	"drover/internal/errs"
	"drover/internal/wait"
)

const (
	// mergeAhead is how many bytes may queue up while the next frame is available. It lets the lanes keep reading.
	mergeAhead = 1 << 20
	// mergeMost limits the bytes queued behind a missing frame; a correct source never has more in flight. The missing
	// frame itself is always accepted.
	mergeMost = Window + bufferSize
)

// merge restores the order of frames from several lanes. The lanes call add, and one goroutine calls take.
type merge struct {
	mu      sync.Mutex
	next    uint64            // number of the frame to be taken
	frames  map[uint64]*frame // queued frames, numbered next or higher
	bytes   int               // in frames
	changed wait.Signal
}

func newMerge() *merge {
	return &merge{next: 1, frames: map[uint64]*frame{}}
}

// begun reports whether any frame has arrived.
func (m *merge) begun() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.next > 1 || len(m.frames) > 0
}

// add queues a frame, waiting for room. It drops duplicates, because the source resends the unacknowledged frames of a
// lost lane.
func (m *merge) add(ctx context.Context, f *frame) error {
	for {
		changed, err := m.offer(f)
		if changed == nil {
			return err
		}
		if wait.On(ctx, changed) != nil {
			return context.Cause(ctx)
		}
	}
}

// offer is add without blocking. If changed is not nil, wait for it and try again.
func (m *merge) offer(f *frame) (changed <-chan struct{}, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, there := m.frames[m.next]
	switch {
	case f.number < m.next || m.frames[f.number] != nil:
		putBuffer(f.body)
		return nil, nil
	case f.number == m.next, m.bytes+f.wireSize() <= mergeAhead:
	case there:
		return m.changed.Next(), nil
	case m.bytes+f.wireSize() > mergeMost:
		return nil, errs.New(errs.Failed, "frame %d is missing, and %d bytes of later ones are here: %w", m.next, m.bytes, ErrTooLarge)
	}
	m.frames[f.number] = f
	m.bytes += f.wireSize()
	m.changed.Broadcast()
	return nil, nil
}

// take waits for the next frame.
func (m *merge) take(ctx context.Context) (*frame, error) {
	for {
		m.mu.Lock()
		f, changed := m.frames[m.next], m.changed.Next()
		if f != nil {
			delete(m.frames, m.next)
			m.next++
			m.bytes -= f.wireSize()
			m.changed.Broadcast()
		}
		m.mu.Unlock()
		if f != nil {
			return f, nil
		}
		if wait.On(ctx, changed) != nil {
			return nil, context.Cause(ctx)
		}
	}
}

// emptyAt reports whether the merge is waiting for frame n.
func (m *merge) emptyAt(n uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.next == n && m.frames[n] == nil
}
