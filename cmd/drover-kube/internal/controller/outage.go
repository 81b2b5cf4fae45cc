package controller

import (
	"sync"
	"time"

	"drover/internal/errs"
)

// outage times the failures of calls to drover's coordinators. It is only in memory: a new leader counts from zero.
type outage struct {
	mu               sync.Mutex
	failing, refused time.Time // the first of the present series, or zero
}

// note takes the result of a call, and returns Record's Failing and Refused.
func (o *outage) note(now time.Time, err error) (failing, refused time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return lasted(&o.failing, now, err != nil), lasted(&o.refused, now, err != nil && errs.KindOf(err) == errs.Forbidden)
}

// lasted returns for how long a condition has held, and keeps its beginning in since.
func lasted(since *time.Time, now time.Time, holds bool) time.Duration {
	switch {
	case !holds:
		*since = time.Time{}
		return 0
	case since.IsZero():
		*since = now
	}
	return now.Sub(*since)
}
