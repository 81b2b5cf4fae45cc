package transfer

import (
	"context"
	"sync"

	"drover/internal/wait"
)

// noLane marks a frame that is not assigned to a lane.
const noLane = -1

// unacked is a frame that the target has not acknowledged.
type unacked struct {
	sealed []byte
	lane   int  // the assigned lane
	idle   bool // no lane is writing it
}

// outbox distributes frames to the lanes and keeps them until the target acknowledges them.
type outbox struct {
	config SenderConfig
	key    []byte // of the pages' digests
	meter  *Meter
	codec  *chooser // receives the link measurements

	mu         sync.Mutex
	frames     []unacked
	acked      uint64 // number of acknowledged frames
	given      uint64 // highest frame number ever assigned to a lane
	first      int    // all frames below this index have a lane
	bytes      int    // in frames
	queued     int    // bytes in frames without a lane
	ackedBytes uint64
	state      state
	lanes      int // open or connecting
	reconnects int
	changed    wait.Signal
}

func newOutbox(m *Meter, codec *chooser, config SenderConfig, key []byte) *outbox {
	return &outbox{config: config, key: key, meter: m, codec: codec, lanes: 1}
}

// wait blocks until ok returns true; it calls ok with o.mu held. It checks once more after the stream ends, because the
// target disconnects right after it reports "staged".
func (o *outbox) wait(ctx context.Context, over <-chan struct{}, ok func() bool) error {
	var end error
	for {
		o.mu.Lock()
		changed := o.changed.Next()
		done := ok()
		o.mu.Unlock()
		if done {
			return nil
		}
		if end != nil {
			return end
		}
		select {
		case <-changed:
		case <-ctx.Done():
			end = ctx.Err()
		case <-over:
			end = ErrClosed
		}
	}
}

// await waits until the target's state satisfies enough.
func (o *outbox) await(ctx context.Context, over <-chan struct{}, enough func(state) bool) error {
	return o.wait(ctx, over, func() bool { return enough(o.state) })
}

// targetState returns the target's latest STATE.
func (o *outbox) targetState() state {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.state
}

// add numbers a frame and queues it once the window has room for it.
func (o *outbox) add(ctx context.Context, frame []byte) error {
	return o.wait(ctx, nil, func() bool {
		if len(o.frames) > 0 && o.bytes+len(frame) > Window {
			return false
		}
		o.frames = append(o.frames, unacked{number(frame, o.acked+uint64(len(o.frames))+1), noLane, true})
		o.bytes += len(frame)
		o.queueLocked(len(frame))
		o.changed.Broadcast()
		return true
	})
}

// queueLocked adds n to the bytes that wait for a lane.
func (o *outbox) queueLocked(n int) {
	o.queued += n
	o.codec.waiting(o.queued)
}

// take assigns the first unassigned frame to a lane. If there is none, it blocks if wait is set and returns nil
// otherwise.
func (o *outbox) take(ctx context.Context, lane int, wait bool) (frame []byte, n uint64, err error) {
	err = o.wait(ctx, nil, func() bool {
		for o.first < len(o.frames) && o.frames[o.first].lane != noLane {
			o.first++
		}
		if o.first == len(o.frames) {
			return !wait
		}
		f := &o.frames[o.first]
		f.lane, f.idle = lane, false
		frame, n = f.sealed, o.acked+uint64(o.first)+1
		o.given = max(o.given, n)
		o.queueLocked(-len(frame))
		return true
	})
	return frame, n, err
}

// wrote notes that frame n has been written.
func (o *outbox) wrote(n uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if n > o.acked {
		o.frames[n-o.acked-1].idle = true
	}
}

// lost requeues a lane's unacknowledged frames. Some of them may have arrived.
func (o *outbox) lost(lane int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := range o.frames {
		if f := &o.frames[i]; f.lane == lane {
			f.lane, f.idle = noLane, true // the lane's writer has ended
			o.queueLocked(len(f.sealed))
		}
	}
	o.first = 0
	o.changed.Broadcast()
}

// applyState drops the frames that s acknowledges. It ignores an outdated state from a slower lane.
func (o *outbox) applyState(s state) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if s.applied < o.acked {
		return nil
	}
	if s.applied > o.given || s.rounds < o.state.rounds {
		return protocol("the target reports %d frames applied (expected %d to %d) and %d rounds (expected at least %d)", s.applied, o.acked, o.given, s.rounds, o.state.rounds)
	}
	n, acked, waited := int(s.applied-o.acked), 0, 0
	for i := range o.frames[:n] {
		f := &o.frames[i]
		acked += len(f.sealed)
		if f.lane == noLane {
			waited += len(f.sealed)
		}
		if f.idle {
			putBuffer(f.sealed)
		}
		*f = unacked{}
	}
	o.bytes -= acked
	o.ackedBytes += uint64(acked)
	o.frames, o.acked, o.first, o.state = o.frames[n:], s.applied, max(0, o.first-n), s
	o.queueLocked(-waited)
	o.codec.acked(acked, len(o.frames) > 0)
	o.changed.Broadcast()
	return nil
}

// empty drops the frames of a finished stream.
func (o *outbox) empty() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.frames, o.first, o.bytes, o.queued = nil, 0, 0, 0
}

func (o *outbox) progress(p *Progress) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p.AckedBytes, p.WaitingBytes, p.Reconnects, p.Lanes = o.ackedBytes, uint64(o.bytes), o.reconnects, o.lanes
}
