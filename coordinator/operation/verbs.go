package operation

import (
	"context"

	"drover/coordinator/api"
)

// verb is one kind of operation.
type verb struct {
	// check refuses what cannot work, and fills in the job's subject and work. It changes nothing in the cluster.
	check func(context.Context, *job) error
	// run takes the steps. Its context ends when a person cancels the operation, or the leader's term ends.
	run func(context.Context, *job) error
	// undo, unless it is nil, takes the place of run if a later leader must not continue. It returns the error to report.
	undo  func(*job, error) error
	again again
}

// again says what becomes of a request while an equal one is under way.
type again int

const (
	joins again = iota
	beginsAnew
	isRefused
)

var verbs = map[api.Verb]verb{
	api.VerbAdopt:     {check: checkAdopt, run: adopt, undo: (*job).undoSpare},
	api.VerbUpdate:    {check: checkUpdate, run: update, undo: (*job).undoSpare},
	api.VerbPrepare:   {check: checkPrepare, run: prepare},
	api.VerbStart:     {check: checkStart, run: start},
	api.VerbStop:      {check: checkStop, run: stop},
	api.VerbRestart:   {check: checkRestart, run: restart, undo: (*job).undoStops, again: isRefused}, // a member may be through already
	api.VerbProtect:   {check: checkProtect, run: protectSet, again: beginsAnew},                     // the settings may have changed while the first waits
	api.VerbUnprotect: {check: checkUnprotect, run: unprotect},
	api.VerbDrill:     {check: checkDrill, run: drill},
	api.VerbRecover:   {check: checkRecover, run: recoverAll},
	api.VerbRelease:   {check: checkRelease, run: release},
}
