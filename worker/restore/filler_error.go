package restore

import (
	"errors"

	"drover/engine"
	"drover/internal/errs"
	"drover/worker/keeper"
)

// withFillerError adds the filler's error to that of a lazy restore: CRIU sees a failed filler only as a broken pipe.
// filling is Filler.Filling. A filler that has failed only because the restore did is left out.
func withFillerError(restore error, filling func() (keeper.Filling, error)) error {
	_, err := filling()
	if restore == nil || err == nil || errs.KindOf(err) != errs.Failed || errors.Is(err, engine.ErrAbandoned) {
		return restore
	}
	return errs.New(errs.KindOf(restore), "%w: %w", err, restore).WithNext("%s", errs.NextOf(restore))
}
