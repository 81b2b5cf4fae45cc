package service

import (
	"cmp"
	"context"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
)

// This file asks a program to end, and waits for that. Cold moves and all of an operator's orders use it.
//
// A program that does not end may have data that it cannot save, like a redis on a full disk. So nothing here kills it,
// and the caller has disarmed its manager in a way that keeps that from killing it too. Start with stopAttempt.

const (
	// defaultLimit is how long a program may take to end, unless its service allows more. It is systemd's default.
	defaultLimit = 90 * time.Second
	// stopCheckEvery is how often the program is checked for its end, and AskEvery how often systemd is asked about it.
	stopCheckEvery = 10 * time.Millisecond
	AskEvery       = 200 * time.Millisecond
)

// errStillRuns marks the error for a program that was told to stop and has not ended in time.
var errStillRuns = errors.New("it is left running")

// stopAttempt is one attempt to have the root of a tree end.
type stopAttempt struct {
	Tree     records.Record
	Settings supervisor.Stopping // of its unit or container, if it has one
	// BySystemd says that systemd runs the tree as a plain unit, and stops it with that unit's commands.
	BySystemd bool
	Began     time.Time
	Limit     time.Duration // 0 for the default
}

// Overdue reports whether the time for the stop is up.
func (s stopAttempt) Overdue() bool {
	return time.Since(s.Began).Abs() > cmp.Or(s.Limit, max(defaultLimit, s.Settings.Limit))
}

// Tell gives the program the order to stop. deaf is that of stopProgram.
func (s stopAttempt) Tell(ctx context.Context) (deaf bool, err error) {
	if s.BySystemd {
		return false, s.Tree.Service.BeginStop(ctx, s.Settings, len(s.Tree.Pids()))
	}
	return stopProgram(ctx, s.Tree, cmp.Or(s.Settings.Signal, unix.SIGTERM), s.Overdue)
}

// Await waits until the root has ended. It fails with errStillRuns once the stop is overdue or systemd has given up. A
// stop by systemd is not overdue while its own timeout runs.
func (s stopAttempt) Await(ctx context.Context) error {
	var now supervisor.Stopping
	for asked := time.Now(); rootLives(s.Tree); {
		if !wait.Sleep(ctx, stopCheckEvery) {
			return ctx.Err()
		}
		if s.BySystemd {
			if time.Since(asked) < AskEvery {
				continue
			}
			if answer, err := s.Tree.Service.Stopping(ctx); err == nil { // systemd does not answer while it restarts
				now = answer
			}
			asked = time.Now()
		}
		if (now.GaveUp || s.Overdue() && !now.Busy) && rootLives(s.Tree) {
			return errs.New(errs.Failed, "it has not ended %s after it was told to, perhaps because it cannot save its data: %w",
				time.Since(s.Began).Round(time.Second), errStillRuns)
		}
	}
	return nil
}
