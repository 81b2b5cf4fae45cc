package tree

import (
	"strings"

	"drover/internal/errs"
)

// WithFillerError adds the filler's error to that of a lazy restore: CRIU sees a failed filler only as a broken pipe.
// filling is Filler.Filling. A filler that has failed only because the restore did is left out.
func WithFillerError(restore error, filling func() (Filling, error)) error {
	_, err := filling()
	if err == nil || errs.KindOf(err) != errs.Failed || strings.Contains(err.Error(), "abandoned the restore") {
		return restore
	}
	return errs.Wrap(restore, "%s", err.Error())
}
