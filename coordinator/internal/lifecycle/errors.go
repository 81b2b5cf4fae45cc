package lifecycle

import (
	"strings"

	"drover/coordinator/record"
	"drover/internal/errs"
)

// failedOn returns the error for an order that a workload's owner has failed at. It names the order once, although the
// host may have named it too.
func failedOn(what string, w record.Workload, err error) *errs.Error {
	cause := shortened{err, strings.TrimPrefix(err.Error(), what+" workload "+w.Name+": ")}
	return errs.New(errs.KindOf(err), "%s %s on %s: %w", what, w.Name, w.Owner, cause)
}

// shortened is an error with a part of its text.
type shortened struct {
	err  error
	text string
}

func (s shortened) Error() string { return s.text }
func (s shortened) Unwrap() error { return s.err }
