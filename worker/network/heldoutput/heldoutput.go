// Package heldoutput delays the packets of a network namespace until a restore point covers them (docs/restore-points.md#held-output).
//
// nftables rules send the packets to netfilter queues, which a Buffer reads. The rules outlive the process: with no
// reader, nothing leaves the namespace until the next Open or Remove. The qdisc sch_plug would not do, because it cannot
// delay incoming packets during a dump.
//
// Start with Open.
package heldoutput

import (
	"sync"

	"drover/internal/errs"
	"drover/internal/linux/nfqueue"
	"drover/worker/network"
)

// maxBytes bounds the segments that wait. Further ones are dropped, and TCP sends them again.
const maxBytes = 64 << 20

// Buffer holds the output of one network namespace. Its methods may be called from several goroutines.
type Buffer struct {
	queues  *nfqueue.Conn
	out     *sender
	waiting chan struct{}
	ended   chan struct{} // closed when the goroutine that reads the queues has ended

	mu       sync.Mutex
	segments []segment // the oldest first
	bytes    int       // in segments
	seen     Mark      // all output so far
	released Mark
	acks     acks
	paused   bool
	input    uint32 // id of the last incoming packet
}

// Mark is a position in the output.
type Mark struct {
	segments uint64 // how many were kept
	datagram uint32 // id of the last one
}

// Open begins to hold the output of the network namespace that is bound to a path.
func Open(netns string) (*Buffer, error) {
	if netns == "" {
		return nil, errs.New(errs.Invalid, "the output of the host's own network cannot be held")
	}
	p := &Buffer{waiting: make(chan struct{}, 1), ended: make(chan struct{})}
	err := network.Within(netns, func() (err error) {
		if p.queues, err = openQueues(); err != nil {
			return err
		}
		if p.out, err = openSender(); err == nil {
			if err = addRules(); err != nil {
				p.out.close()
			}
		}
		if err != nil {
			p.queues.Close()
		}
		return err
	})
	if err != nil {
		return nil, errs.New(errs.Refused, "hold the output of network namespace %s: %w", netns, err).
			WithNext(needs)
	}
	go func() {
		defer close(p.ended)
		p.queues.Watch(func() bool {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.readLocked(64)
		})
	}()
	return p, nil
}

// Waiting returns a channel that has a token if output has come since the last Pause.
func (p *Buffer) Waiting() <-chan struct{} { return p.waiting }

// Pause delays incoming TCP segments until Resume, so that a dump finds the sockets at rest. It returns the position
// up to which a dump that starts now covers the output.
func (p *Buffer) Pause() Mark {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.paused = true
	p.readLocked(queueLength)
	p.acks.age()
	select {
	case <-p.waiting:
	default:
	}
	return p.seen
}

// Resume delivers the incoming segments that Pause has delayed.
func (p *Buffer) Resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.readLocked(queueLength)
	p.paused = false
	p.queues.DecideUpTo(inputQueue, nfqueue.Accept, p.input)
}

// Release sends the output up to a mark. After Close it does nothing.
func (p *Buffer) Release(to Mark) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.releaseLocked(to)
}

// Flush sends all output that waits.
func (p *Buffer) Flush() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.readLocked(queueLength)
	p.releaseLocked(p.seen)
}

// Close discards the output that waits. Later output is lost until the next Open or Remove.
func (p *Buffer) Close() {
	p.queues.Close()
	<-p.ended
	p.mu.Lock()
	defer p.mu.Unlock()
	p.segments = nil
	p.out.close()
}

func (p *Buffer) releaseLocked(to Mark) {
	for ; p.released.segments < to.segments && len(p.segments) > 0; p.released.segments++ {
		p.out.send(p.segments[0])
		p.bytes -= len(p.segments[0].packet)
		p.segments[0], p.segments = segment{}, p.segments[1:]
	}
	if to.datagram != p.released.datagram {
		p.queues.DecideUpTo(datagramQueue, nfqueue.Accept, to.datagram)
		p.released.datagram = to.datagram
	}
}

// readLocked reads at most n packets, and reports whether there may be more.
//
// A TCP segment is copied and the kernel drops its own: TCP sends no more while two or three segments of a connection
// are still queued in the host (TCP small queues). Other packets stay in the kernel, which may have to fragment them.
func (p *Buffer) readLocked(n int) (more bool) {
	last := map[uint16]uint32{}
	for ; n > 0; n-- {
		q, ok := p.queues.Next()
		if !ok {
			break
		}
		switch last[q.Queue] = q.ID; q.Queue {
		case inputQueue:
			p.input = q.ID
		case datagramQueue:
			p.seen.datagram = q.ID
			p.notify()
		case segmentQueue:
			p.keepLocked(segment{q.Data, q.Out})
		}
	}
	if id, some := last[segmentQueue]; some {
		p.queues.DecideUpTo(segmentQueue, nfqueue.Drop, id)
	}
	if id, some := last[inputQueue]; some && !p.paused {
		p.queues.DecideUpTo(inputQueue, nfqueue.Accept, id)
	}
	return n == 0
}

func (p *Buffer) keepLocked(s segment) {
	// Each dump makes every connection send a window probe. It must not signal Waiting, or each restore point would
	// trigger the next.
	if !p.acks.repeats(s.packet) || !p.paused {
		p.notify()
	}
	if p.bytes+len(s.packet) <= maxBytes {
		p.segments, p.bytes = append(p.segments, s), p.bytes+len(s.packet)
		p.seen.segments++
	}
}

func (p *Buffer) notify() {
	select {
	case p.waiting <- struct{}{}:
	default:
	}
}
