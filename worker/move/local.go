package move

import (
	"context"

	"drover/internal/errs"
)

// askLocal is the first byte on a file channel with which the source offers its host's local files.
const askLocal = 0xfb

// offerLocal adds the local files that the target wants to the rounds. An inventory has none unless both hosts and the
// leader know them.
func (f *fileSender) offerLocal(ctx context.Context) error {
	target := f.s.req.Target.Host
	if len(f.s.req.Inventory.Local) == 0 {
		return f.tree.OfferLocal(ctx, target, nil)
	}
	conn, err := f.dial(ctx)
	if err == nil {
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		if _, err = conn.Write([]byte{askLocal}); err == nil {
			err = f.tree.OfferLocal(ctx, target, conn)
		}
	}
	return errs.Wrap(err, "offer the local files to %s", target)
}
