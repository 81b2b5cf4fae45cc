package services

import (
	"strings"

	"drover/coordinator/record"
	"drover/internal/errs"
)

// failedOn wraps the error with which a workload's owner failed an order. It removes the host's own prefix, so that the
// message names the operation only once.
func failedOn(what string, w record.Workload, err error) *errs.Error {
	cause := shortened{err, strings.TrimPrefix(err.Error(), what+" service "+w.Name+": ")}
	return errs.New(errs.KindOf(err), "%s %s on %s: %w", what, w.Name, w.Owner, cause)
}

// shortened wraps an error and replaces its message with a shorter one.
type shortened struct {
	err  error
	text string
}

func (s shortened) Error() string { return s.text }
func (s shortened) Unwrap() error { return s.err }
