package moves

import (
	"drover/worker/internal/network/address"
	"drover/worker/internal/network/queue"
	"drover/worker/internal/tree"
	"drover/worker/internal/tree/cgroup"
)

// This file makes the packets for an address in a shared segment wait in the blackout. If that fails, the move goes on,
// and the fence drops them.

// fewDatagrams is how many datagrams need no larger buffers. Enlarging those takes time for each of a tree's sockets.
const fewDatagrams = 8

// openQueue returns nil if the address is on a link whose packets cannot wait.
func (src *sourceTree) openQueue(at queue.Place) (tree.Diversion, error) {
	q, err := queue.Open(at, src.mover.Log.With("workload", src.e.Name))
	if q == nil {
		return nil, err
	}
	src.queue.Store(q)
	return q, nil
}

// resumeQueue delivers the packets that have waited to the tree on this host.
func (src *sourceTree) resumeQueue() {
	if q := src.queue.Load(); q != nil {
		if err := q.Resume(); err != nil {
			src.mover.Log.Warn("packets for a workload pass through the worker until its move has ended", "workload", src.e.Name, "error", err)
		}
	}
}

func (src *sourceTree) closeQueue() {
	if q := src.queue.Swap(nil); q != nil {
		q.Close()
	}
}

// Datagrams implements tree.SourceNetwork.
func (src *sourceTree) Datagrams() queue.Datagrams {
	if q := src.queue.Load(); q != nil {
		return q.Datagrams()
	}
	return queue.Datagrams{}
}

// ExpectDatagrams implements tree.TargetProcess.
func (s *reservation) ExpectDatagrams(waiting queue.Datagrams) {
	if s.datagrams = waiting; waiting.Count > fewDatagrams {
		s.mover.Here.GrowUDPBuffers(s.e.Name, cgroup.Group(s.e.Record().Place.Cgroup)) // a container's runtime chooses it late
	}
}

// followDatagrams keeps new datagrams from overtaking those that wait on the source. The address is published next.
func (s *reservation) followDatagrams() {
	at, ok := address.QueuePlace(s.mover.Here.Address(s.rec.Spec))
	if !ok || s.datagrams.Count == 0 {
		return
	}
	log := s.mover.Log.With("workload", s.e.Name)
	if err := queue.Follow(at, s.datagrams, log); err != nil {
		log.Warn("new datagrams may overtake those that have waited in the blackout", "error", err)
	}
	s.datagrams = queue.Datagrams{}
}
