package service

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"drover/worker/network/address"
	"drover/worker/network/queue"
	"drover/worker/network/sockets"
	"drover/worker/tree"
)

// Fence implements tree.SourceNetwork. It blocks the tree's address without touching its sockets.
func (src *sourceTree) Fence(ctx context.Context) error {
	return src.svc.host.here.Address(src.rec.Spec).Fence(ctx)
}

// Unfence implements tree.SourceNetwork. An abandoned tree stays fenced, because its address is another host's by now.
func (src *sourceTree) Unfence(ctx context.Context) error {
	if src.svc.Record().IsAbandoned() {
		return nil
	}
	host := src.svc.host.here.AddressHost()
	host.Reachable = src.kept.resume
	at := host.Of(src.rec.Spec)
	if path := at.NetNS(); path != "" && !rootLives(src.rec) {
		// A rollback removes an ended tree's network before it writes the record. It is repeated if that fails.
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	return at.Publish(ctx)
}

// Shut implements tree.SourceNetwork. It holds back new connections until the gate is opened.
func (src *sourceTree) Shut() tree.Gate {
	return src.svc.shutGate(src.rec, src.rec.Spec.Address == "", sockets.Bridged{})
}

// ShutInSet implements tree.SourceNetwork.
func (src *sourceTree) ShutInSet(b sockets.Bridged) tree.Gate {
	return src.svc.shutGate(src.rec, false, b)
}

// Committed implements tree.SourceNetwork.
func (src *sourceTree) Committed() error { return src.driver.Source.Committed(src.rec) }

// Datagrams implements tree.SourceNetwork.
func (src *sourceTree) Datagrams() queue.Datagrams { return src.kept.datagrams() }

// Aborted implements tree.SourceNetwork.
func (src *sourceTree) Aborted() { src.kept.abort() }

// TakeBack implements tree.SourceNetwork.
func (src *sourceTree) TakeBack() error {
	if src.kept.expectsBurst() {
		src.svc.host.here.GrowUDPBuffers(src.svc.Name, src.group())
	}
	return src.driver.Source.TakeBack(src.rec)
}

// Divert implements tree.SourceNetwork.
func (src *sourceTree) Divert(target string) (tree.Diversion, error) {
	log := src.svc.host.log.With("workload", src.svc.Name)
	if at, ok := address.QueuePlace(src.svc.host.here.Address(src.rec.Spec)); ok {
		q, err := src.kept.openQueue(at, log)
		if q == nil {
			return nil, err
		}
		return q, nil
	}
	addr, ok := src.rec.Spec.Routed()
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
