package protection

import (
	"context"
	"errors"

	workerapi "drover/worker/api"
	"drover/worker/barrier"
	"drover/worker/points"
)

// errNotBegun means that no point was started, so the next can still be incremental.
var errNotBegun = errors.New("no host takes a point")

// point takes a point and sends it to its hosts; see Delivery.Send. The caller holds w.taking.
func (g *Guard) point(ctx context.Context, w *guarded, order workerapi.Protection, with *barrier.Party) (taken points.Taken, sent int64, err error) {
	delivery, err := w.sender.Offer(ctx, order)
	if errors.Is(err, points.ErrNeedsAll) {
		w.detach()
		delivery, err = w.sender.Offer(ctx, order)
	}
	if err != nil {
		return taken, 0, errors.Join(errNotBegun, err)
	}
	defer delivery.Close()
	if w.taker == nil {
		if w.taker, err = g.cfg.Taker(ctx, w.name); err != nil {
			return taken, 0, err
		}
	}
	taken, err = delivery.Send(ctx, w.taker, with)
	return taken, delivery.Bytes, err
}
