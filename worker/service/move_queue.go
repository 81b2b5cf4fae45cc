package service

import (
	"log/slog"
	"net"
	"net/netip"
	"sync"

	"drover/worker/network/address"
	"drover/worker/network/queue"
	"drover/worker/network/routed"
	"drover/worker/tree/cgroup"
)

// fewDatagrams is how many datagrams need no larger buffers. Enlarging those takes time for each of a tree's sockets.
const fewDatagrams = 8

// keptPackets is what the source of a move keeps of the packets that arrive in the blackout. The move goes on without them
// after any error. The zero value keeps none.
type keptPackets struct {
	mu      sync.Mutex
	log     *slog.Logger
	queue   *queue.Queue  // in a shared segment
	copies  *queue.Copies // in a cluster network
	addr    netip.Addr    // of copies
	aborted bool          // the target discards what waits there
}

// openQueue returns nil if the address is on a link whose packets cannot wait.
func (k *keptPackets) openQueue(at queue.Place, log *slog.Logger) (q *queue.Queue, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.queue, err = queue.Open(at, log)
	k.log = log
	return k.queue, err
}

// copyDiverted keeps a copy of the packets that a diversion sends to the target.
func (k *keptPackets) copyDiverted(d *routed.Diversion, addr netip.Addr, log *slog.Logger) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var err error
	if k.copies, err = queue.Copy(addr, d.Link()); err != nil {
		log.Warn("a rollback would lose the packets of the blackout", "error", err)
	}
	k.addr = addr
	k.log = log
}

// abort notes that the target's copy of the tree will never run.
func (k *keptPackets) abort() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.aborted = true
}

// expectsBurst reports whether resume may deliver more datagrams than a socket takes.
func (k *keptPackets) expectsBurst() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.queue != nil && k.queue.Datagrams().Count > fewDatagrams || k.copies != nil && k.aborted
}

func (k *keptPackets) datagrams() queue.Datagrams {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.queue == nil {
		return queue.Datagrams{}
	}
	return k.queue.Datagrams()
}

// resume delivers the packets to the tree on this host, whose fence has opened.
func (k *keptPackets) resume() {
	k.mu.Lock()
	defer k.mu.Unlock()
	var err error
	switch {
	case k.queue != nil:
		err = k.queue.Resume()
	case k.copies == nil:
	case k.aborted:
		err = k.deliverCopiesLocked()
	default: // the target has them, and its tree may run or has run
		k.copies.Discard()
	}
	if err != nil {
		k.log.Warn("packets that have waited in the blackout may be lost", "error", err)
	}
}

func (k *keptPackets) deliverCopiesLocked() error {
	veth, err := net.InterfaceByName(routed.LinkOf(k.addr))
	if err != nil {
		return err
	}
	return k.copies.Deliver(veth.Index)
}

// close discards what has not been passed on. It is idempotent.
func (k *keptPackets) close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.queue != nil {
		k.queue.Close()
	}
	if k.copies != nil {
		k.copies.Close()
	}
	k.queue = nil
	k.copies = nil
}

// ExpectDatagrams prepares the restored tree, which is held, for the datagrams that wait on its source.
func (s *Reservation) ExpectDatagrams(waiting queue.Datagrams) {
	s.datagrams = waiting
	if waiting.Count > fewDatagrams {
		s.svc.host.here.GrowUDPBuffers(s.svc.Name, cgroup.Group(s.svc.Record().Place.Cgroup)) // a container's runtime chooses it late
	}
}

// followDatagrams keeps new datagrams from overtaking those that wait on the source. The address is published next.
func (s *Reservation) followDatagrams() {
	at, ok := address.QueuePlace(s.svc.host.here.Address(s.record.Spec))
	if !ok || s.datagrams.Count == 0 {
		return
	}
	log := s.svc.host.log.With("workload", s.svc.Name)
	if err := queue.Follow(at, s.datagrams, log); err != nil {
		log.Warn("new datagrams may overtake those that have waited in the blackout", "error", err)
	}
	s.datagrams = queue.Datagrams{}
}
