package service

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"drover/worker/network/address"
	"drover/worker/network/queue"
	"drover/worker/network/sockets"
)

// Fence blocks packets and ARP to and from the tree's address without touching its sockets. Unfence unblocks the
// address and announces it. Both are idempotent, and do nothing for a tree without an address.
//
// It blocks the tree's address without touching its sockets.
func (src *Source) Fence(ctx context.Context) error {
	return src.svc.host.here.Address(src.record.Spec).Fence(ctx)
}

// Unfence unblocks the address and announces it. It is idempotent. An abandoned tree stays fenced, because its address is another host's by now.
func (src *Source) Unfence(ctx context.Context) error {
	if src.svc.Record().IsAbandoned() {
		return nil
	}
	host := src.svc.host.here.AddressHost()
	host.Reachable = src.kept.resume
	at := host.Of(src.record.Spec)
	if path := at.NetNS(); path != "" && !rootLives(src.record) {
		// A rollback removes an ended tree's network before it writes the record. It is repeated if that fails.
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	return at.Publish(ctx)
}

// Shut starts holding back new TCP connections, so that none is half open at the freeze. The caller must open the
// gate again, unless it is nil.
//
// It holds back new connections until the gate is opened.
func (src *Source) Shut() *sockets.Gate {
	return src.svc.shutGate(src.record, src.record.Spec.Address == "", sockets.Bridged{})
}

// ShutInSet is Shut for a member of a set, whose local clients move too. It does not count on closed connections to
// finish on this host.
func (src *Source) ShutInSet(b sockets.Bridged) *sockets.Gate {
	return src.svc.shutGate(src.record, false, b)
}

// Committed turns away new clients of the old address. It is called from COMMIT on. Idempotent.
func (src *Source) Committed() error { return src.driver.Source.Committed(src.record) }

// Datagrams describes the UDP datagrams that wait here so far.
func (src *Source) Datagrams() queue.Datagrams { return src.kept.datagrams() }

// Aborted is called before TakeBack unless the verdict is RECLAIM. The target then has delivered no packet.
func (src *Source) Aborted() { src.kept.abort() }

// TakeBack lets clients reach the tree again. It is called before the tree resumes here. Idempotent.
func (src *Source) TakeBack() error {
	if src.kept.expectsBurst() {
		src.svc.host.here.GrowUDPBuffers(src.svc.Name, src.group())
	}
	return src.driver.Source.TakeBack(src.record)
}

// Divert prepares to make the tree's packets wait during the pause: on the target in a cluster network, and here in a
// shared segment. It returns nil if they cannot wait. The caller ends the diversion.
func (src *Source) Divert(target string) (Diversion, error) {
	log := src.svc.host.log.With("workload", src.svc.Name)
	if at, ok := address.QueuePlace(src.svc.host.here.Address(src.record.Spec)); ok {
		q, err := src.kept.openQueue(at, log)
		if q == nil {
			return nil, err
		}
		return q, nil
	}
	addr, ok := src.record.Spec.Routed()
	if !ok || src.svc.host.here.Router == nil {
		return nil, nil //nolint:nilnil // its packets cannot wait
	}
	d, err := src.svc.host.here.Router.Divert(addr, target)
	if err != nil {
		return nil, err
	}
	src.kept.copyDiverted(d, addr, log)
	return d, nil
}

// Diversion makes a tree's packets wait. routed.Diversion and queue.Queue implement it.
type Diversion interface {
	// Requests makes new connections wait, and All every packet.
	Requests() error
	All() error
	// End is called after the last attempt to freeze. The packets for a fenced tree go on waiting.
	End() error
}
