package worker

import (
	"context"
	"fmt"
	"time"

	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// endExecs ends the `drover exec` and `drover cp` commands in a workload that is about to move, and refuses new ones
// until lift is called. By then the workload is migrating, which also refuses them. A dry run ends nothing.
func (a *Agent) endExecs(ctx context.Context, req workerapi.OpenRequest) (lift func(), err error) {
	if req.DryRun {
		return func() {}, nil
	}
	return a.services.Execs().Block(ctx, req.Spec.Name, errs.New(errs.Conflict,
		"service %s is moving to %s, which ends the commands and copies in it", req.Spec.Name, req.Target.Host).
		WithNext("repeat it after the move: drover watch %s", req.Migration))
}

// execFindings returns a warning for each command that is open in a workload.
func (a *Agent) execFindings(name string) (all []workerapi.Finding) {
	for _, open := range a.services.Execs().List(name) {
		all = append(all, workerapi.Finding{
			Check: "exec", Host: a.cfg.Name, Verdict: workerapi.Go, Grade: workerapi.Warning,
			Detail: fmt.Sprintf("%s has had %s open in it for %s; a move ends that", open.By, open.What, time.Since(open.Since).Round(time.Second)),
			Mend:   "wait until it is done, if it must not be interrupted",
		})
	}
	return all
}
