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
	// repeats says that an equal request begins anew, instead of joining the one under way.
	repeats bool
}

var verbs = map[api.Verb]verb{
	api.VerbAdopt:     {check: checkAdopt, run: adopt},
	api.VerbPrepare:   {check: checkPrepare, run: prepare},
	api.VerbStart:     {check: checkStart, run: start},
	api.VerbStop:      {check: checkStop, run: stop},
	api.VerbRestart:   {check: checkRestart, run: restart},
	api.VerbProtect:   {check: checkProtect, run: protectSet, repeats: true}, // the settings may have changed while the first waits
	api.VerbUnprotect: {check: checkUnprotect, run: unprotect},
	api.VerbDrill:     {check: checkDrill, run: drill},
	api.VerbRecover:   {check: checkRecover, run: recoverAll},
	api.VerbRelease:   {check: checkRelease, run: release},
}
