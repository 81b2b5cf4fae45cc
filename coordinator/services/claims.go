package services

import (
	"time"

	"drover/internal/errs"
)

// startIsWatched is how long a host may watch a program that already runs, before it answers the order to start it.
const startIsWatched = 6 * time.Second

// Starting claims a workload for an order that starts, changes or removes it. Two concurrent orders would mistake each
// other's outcome for their own. It waits for a start that nobody has ordered, as after a boot.
func (l *Services) Starting(name string) (release func(), err error) {
	l.starts.AwaitBackground(name, startIsWatched)
	release, free := l.starts.Take(name)
	if !free {
		return nil, errBusy(name)
	}
	return release, nil
}

// Admitting claims a workload while its move is recorded. The record refuses changes to a workload that moves, so it
// would miss the outcome of an order that the host has carried out already.
func (l *Services) Admitting(name string) (release func(), err error) {
	releaseStart, err := l.Starting(name)
	if err != nil {
		return nil, err
	}
	releaseAdmission, _ := l.admissions.Take(name) // only the holder of the other claim takes it
	release = func() { releaseAdmission(); releaseStart() }
	if l.stops.Taken(name) {
		release()
		return nil, errBusy(name)
	}
	return release, nil
}

// stopping excludes only Admitting, because a stop must be able to interrupt other orders, and a slower stop.
func (l *Services) stopping(name string) (release func(), err error) {
	release, first := l.stops.Take(name)
	if !first {
		release = func() {}
	}
	if l.admissions.Taken(name) {
		release()
		return nil, errBusy(name)
	}
	return release, nil
}

func errBusy(name string) error {
	return errs.New(errs.Conflict, "another operation on %s is under way", name).WithNext("drover show %s says what comes of it; then try again", name)
}
