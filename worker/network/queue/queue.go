package queue

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"drover/internal/errs"
)

const (
	// maxBytes bounds the packets that wait. Each counts with packetOverhead.
	maxBytes       = 32 << 20
	packetOverhead = 192
	// takeFor bounds how long each step takes packets away from the tree, even if this process hangs.
	takeFor = 10 * time.Second
	// keepFor bounds the age of a packet that is passed on. TCP assumes two minutes.
	keepFor = time.Minute
	// followFor bounds how long a target waits for the datagrams of a source that has died.
	followFor = time.Second
)

// Place says where an address is.
type Place struct {
	Addr netip.Addr
	// NetNS is the path of the network namespace that has the address, or "" for this process's.
	NetNS string
	// Own says that the namespace is a workload's, and its link a macvlan. The packets for its other addresses wait too.
	Own bool
}

// Datagrams describes the UDP datagrams that wait on the source of a move.
type Datagrams struct {
	Count int              `json:"count"`
	From  net.HardwareAddr `json:"from"` // sends them to the target
}

// Queue keeps the TCP segments and UDP datagrams that arrive for one address. Its methods may be called from several
// goroutines. The caller closes it.
type Queue struct {
	log     *slog.Logger
	link    *link
	rules   *rules
	expiry  *time.Timer
	readers sync.WaitGroup
	closing sync.Once

	mu        sync.Mutex
	source    net.HardwareAddr // of the move, if this is its target
	successor net.HardwareAddr // has announced the address, and gets all packets
	holds     kind             // the kinds of packet that wait
	full      bool             // maxBytes was reached, so the rules take nothing more
	waiting   backlog
	datagrams int   // how many have waited
	lost      error // why the first packet could not be passed on
	closed    bool
}

// Open prepares a queue on the source of a move, and keeps nothing yet. It returns nil if the address is on no Ethernet
// link.
func Open(at Place, log *slog.Logger) (*Queue, error) { return open(at, nil, log) }

// Follow makes the datagrams that reach the target of a move wait until the source has sent its own, so that none
// overtakes those. Call it just before the address is announced. The queue closes itself.
func Follow(at Place, waiting Datagrams, log *slog.Logger) error {
	_, err := follow(at, waiting, followFor, log)
	return err
}

func follow(at Place, waiting Datagrams, limit time.Duration, log *slog.Logger) (*Queue, error) {
	if len(waiting.From) != macSize {
		return nil, errs.New(errs.Invalid, "the source's datagrams come from %q, which is no MAC address", waiting.From)
	}
	q, err := open(at, waiting.From, log)
	if q == nil {
		return nil, err
	}
	q.expiry.Reset(limit)
	return q, q.change(func() error { return q.holdLocked(datagram) })
}

func open(at Place, source net.HardwareAddr, log *slog.Logger) (*Queue, error) {
	q := &Queue{log: log, source: source}
	signal := announcements(at.Addr)
	if source != nil {
		signal = endMarks(at.Addr)
	}
	var err error
	if q.link, err = openLink(at, signal); q.link == nil {
		return nil, errs.WrapAs(errs.Failed, err, "queue the packets for %s", at.Addr)
	}
	if q.rules, err = addRules(q.link, source); err != nil {
		q.link.close()
		return nil, errs.New(errs.Failed, "queue the packets for %s: %w", at.Addr, err).
			WithNext("the kernel needs nfnetlink_queue, and either nft_queue or nft_compat with xt_NFQUEUE")
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.expiry = time.AfterFunc(keepFor, q.Close)
	q.readers.Go(func() { q.rules.packets.Watch(q.locked(q.readLocked)) })
	q.readers.Go(func() { q.link.watch(q.locked(q.listenLocked)) })
	return q, nil
}

// locked returns a function that calls read with the lock held, unless the queue is closed.
func (q *Queue) locked(read func() (more bool)) func() bool {
	return func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		return !q.closed && read()
	}
}

// Requests makes new connections wait, and lets all else reach the tree.
func (q *Queue) Requests() error {
	return q.change(func() error { return q.holdLocked(request) })
}

// All makes every packet wait: until another machine announces the address, or until Resume.
func (q *Queue) All() error {
	return q.change(func() error {
		q.listenLocked() // earlier announcements do not count
		return q.holdLocked(everything)
	})
}

// End says that the tree will not be frozen again. New connections then wait only as long as all packets do.
func (q *Queue) End() error {
	return q.change(func() error {
		if q.holds &^= request; q.holds != 0 { // the tree is frozen, and must not wait for a change of the rules
			return nil
		}
		return q.holdLocked(0)
	})
}

// Resume undoes All, and delivers what has waited to this host's tree. Call it when the fence has opened. New connections
// go on waiting until End.
func (q *Queue) Resume() error {
	return q.change(func() error {
		q.successor = nil
		return q.holdLocked(q.holds & request)
	})
}

func (q *Queue) change(f func() error) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return nil
	}
	return f()
}

// Datagrams describes the datagrams that have had to wait so far.
func (q *Queue) Datagrams() Datagrams {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		q.catchUpLocked()
	}
	return Datagrams{Count: q.datagrams, From: q.link.mac}
}

// Close passes on what may go, and discards the rest. It blocks for some RCU grace periods, and is idempotent.
func (q *Queue) Close() {
	q.closing.Do(func() {
		q.mu.Lock()
		q.expiry.Stop()
		if q.listenLocked(); q.source != nil {
			q.noteLocked(q.holdLocked(0))
		}
		q.catchUpLocked()
		q.closed, q.waiting = true, backlog{}
		q.mu.Unlock()
		q.rules.close()
		q.link.close()
		q.readers.Wait()
		if q.lost != nil {
			q.log.Warn("packets that have waited in the blackout are lost", "address", q.link.Addr, "error", q.lost)
		}
	})
}

// holdLocked makes some kinds of packet wait, and passes on the others. The rules change last, so that a packet can
// overtake only those that arrive while they change.
func (q *Queue) holdLocked(kinds kind) error {
	q.holds = kinds
	q.passOnLocked()
	if q.full {
		kinds = 0
	}
	err := q.rules.take(kinds)
	q.catchUpLocked()
	return errs.WrapAs(errs.Failed, err, "queue the packets for %s", q.link.Addr)
}

// waitsLocked reports whether a packet cannot be passed on yet. A request is a segment too.
func (q *Queue) waitsLocked(p packet) bool { return q.successor == nil && q.holds&p.kind() != 0 }

// passOnLocked sends the packets that need wait no longer, and then those that have arrived meanwhile.
func (q *Queue) passOnLocked() {
	stuck := false
	for _, p := range q.waiting.takeUnless(q.waitsLocked) {
		stuck = stuck || errors.Is(q.sendLocked(p), errStuck)
	}
	q.catchUpLocked()
}

func (q *Queue) sendLocked(p packet) (err error) {
	if q.successor != nil {
		err = q.link.send(q.successor, p)
	} else {
		err = q.link.deliver(p)
	}
	q.noteLocked(err)
	return err
}

func (q *Queue) noteLocked(err error) {
	if q.lost == nil {
		q.lost = err
	}
}

// batch is how many packets are read for one verdict.
const batch = 256

// catchUpLocked reads until the kernel's queue is empty. Under a flood it stops after as many packets as fit there.
func (q *Queue) catchUpLocked() {
	for range queueLength / batch {
		if !q.readLocked() {
			return
		}
	}
}

// readLocked reads a batch of packets, and reports whether there may be more.
func (q *Queue) readLocked() (more bool) {
	all := q.rules.read(batch)
	stuck := false
	for _, p := range all {
		if q.waitsLocked(p) {
			q.keepLocked(p)
		} else {
			stuck = stuck || errors.Is(q.sendLocked(p), errStuck)
		}
	}
	return len(all) == batch && !stuck
}

// keepLocked adds a packet to those that wait. Beyond the limit, it leaves all further ones to the fence.
func (q *Queue) keepLocked(p packet) {
	switch {
	case q.full:
	case !q.waiting.add(p):
		q.full = true
		q.noteLocked(errors.Join(errs.New(errs.Failed, "more than %d MiB have arrived", maxBytes>>20), q.rules.take(0)))
	case p.kind() == datagram:
		q.datagrams++
	}
}

// listenLocked acts on the frames that end the wait. It returns false, because it reads all of them.
func (q *Queue) listenLocked() (more bool) {
	for _, from := range q.link.senders() {
		switch {
		case q.source != nil && bytes.Equal(from, q.source):
			q.expiry.Reset(0)
		case q.source == nil && q.holds&segment != 0 && q.successor == nil && !bytes.Equal(from, q.link.mac):
			q.successor = from
			if q.passOnLocked(); q.datagrams > 0 {
				q.noteLocked(q.link.sendEndMark(q.successor))
			}
		}
	}
	return false
}
