package protection

import (
	"slices"

	"drover/coordinator/moves"
	"drover/internal/model/reason"
	"drover/internal/text"
	workerapi "drover/worker/api"
)

// opinionOf sums up the doctor's findings about a point host. An undecided finding refuses a first protection. Of a
// workload that has one it is only a lack, which health reports: an incomplete point is better than none.
func (pr *Protector) opinionOf(name string, findings []workerapi.Finding) opinion {
	if recorded, err := pr.node.Workload(name); err != nil || recorded.Protection == nil {
		return opinion{refusal: objections(findings)}
	}
	var plain, undecided []workerapi.Finding
	for _, f := range findings {
		if f.Decision == "" {
			plain = append(plain, f)
		} else {
			undecided = append(undecided, f)
		}
	}
	return opinion{refusal: objections(plain), lacks: objections(undecided)}
}

func objections(findings []workerapi.Finding) Refusal {
	why, fix := moves.Examination{Findings: findings}.Objections()
	return Refusal{Why: why, Mend: text.ForSnapshot(fix)}
}

// lacksLocked says what a recovery of a workload would lack, on the first of its point hosts where it would.
func (p *protections) lacksLocked(name string) []reason.Reason {
	order := p.told[name]
	for _, host := range order.Hosts() {
		if lacks := p.opinions[candidate{name, host, order.Epoch}].lacks; lacks.Why != "" {
			why := reason.New(reason.PointsIncomplete, "a recovery of %s on %s would not be whole: %s", name, host, lacks.Why)
			return []reason.Reason{why.WithCommand("%s", lacks.Mend)}
		}
	}
	return nil
}

// noteLosses remembers the doctor's warnings about a workload's points, for the answer to Protect.
func (pr *Protector) noteLosses(name string, findings []workerapi.Finding) {
	losses := slices.DeleteFunc(slices.Clone(findings), func(f workerapi.Finding) bool {
		return f.Grade != workerapi.Warning || !slices.Contains([]string{"shm", checkFilesOnly}, f.Check)
	})
	for i, f := range losses {
		losses[i].Mend = text.ForSnapshot(f.Mend)
	}
	if pr.losses.Delete(name); len(losses) > 0 {
		pr.losses.Store(name, losses)
	}
}

// takeLosses returns what noteLosses has remembered, and forgets it.
func (pr *Protector) takeLosses(name string) []workerapi.Finding {
	noted, _ := pr.losses.LoadAndDelete(name)
	losses, _ := noted.([]workerapi.Finding)
	return losses
}
