package moves

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// A host that was only cut off keeps the copies that a recovery has replaced, fenced. A move back ends them and keeps their
// files, as a failover does. That leaves the host as a power cut would have.

// disturbedByCopies are the checks that a fenced copy can fail by what it holds on the target.
var disturbedByCopies = []string{"name", "pids", "ports", "sockets", "address", "unit", "container", "memory", "shm", "message queues", "terminal"}

// replacedOn returns the members of which a host has the fenced copy that their last recovery has replaced.
func (mv *Moves) replacedOn(host string, s *set) (names []string) {
	for _, m := range s.members {
		left, _ := mv.fleet.Status(host, m.Name)
		if left.State == workload.Fenced && left.KeptUntil.IsZero() && m.RecoveryReplaced(host, left.Epoch) {
			names = append(names, m.Name)
		}
	}
	return names
}

// overlook drops the target's objections that the replaced copies may cause. The move checks again once those have ended.
func (e *Examination) overlook(replaced []string) {
	if e.replaced = replaced; len(replaced) == 0 {
		return
	}
	e.Findings = slices.DeleteFunc(e.Findings, func(f workerapi.Finding) bool {
		return f.Host == e.target && f.Verdict == workerapi.NoGo && slices.Contains(disturbedByCopies, f.Check)
	})
}

// describeReplaced warns that a move will end the replaced copies.
func (e Examination) describeReplaced() []workerapi.Finding {
	if len(e.replaced) == 0 {
		return nil
	}
	return []workerapi.Finding{{
		Check: "name", Host: e.target, Verdict: workerapi.Go, Grade: workerapi.Warning,
		Detail: fmt.Sprintf("the move ends what a recovery has left stopped here of %s, and sets its files aside; ports and memory can be checked only then",
			strings.Join(e.replaced, ", ")),
	}}
}

// endReplaced ends the replaced copies on an examination's target.
func (mv *Moves) endReplaced(ctx context.Context, exam Examination) error {
	for _, name := range exam.replaced {
		if _, err := mv.lifecycle.Remove(ctx, name, api.RemoveOptions{Host: exam.target}); err != nil && errs.KindOf(err) != errs.NotFound {
			return errs.Wrap(err, "end the copy of %s that a recovery has left on %s", name, exam.target)
		}
		mv.fleet.RefreshHosts(ctx, name, exam.target)
	}
	return nil
}
