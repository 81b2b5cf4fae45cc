package moves

import (
	"context"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Tree is a running tree that is not a workload, as its host has inspected it.
type Tree struct {
	Spec      workload.Spec
	Inventory workerapi.Inventory
}

// DrainPrediction is how trees could leave their host.
type DrainPrediction struct {
	Way api.Way
	To  string                         // the host that takes them, or else the best of those that refuse
	Why map[string][]workerapi.Finding // by tree: the objections to a live move, and the warnings; each once
}

// PredictDrain says how a drain could move trees of a host if they were adopted, together with each other and with these
// workloads. It changes nothing.
func (mv *Moves) PredictDrain(ctx context.Context, host string, trees []Tree, workloads []string) (DrainPrediction, error) {
	all := newSet()
	for _, t := range trees {
		inv, err := withSpec(t.Inventory, t.Spec)
		if err != nil {
			return DrainPrediction{}, err
		}
		all.members = append(all.members, member{Workload: record.Workload{Name: t.Spec.Name, Spec: t.Spec, Owner: host, Life: record.Started}, inv: inv, asked: true})
	}
	if err := mv.enlist(all, workloads, true); err != nil {
		return DrainPrediction{}, err
	}
	if err := mv.inspectAll(ctx, all.members[len(trees):]); err != nil {
		return DrainPrediction{}, err
	}
	out := DrainPrediction{Way: api.WayLive, Why: map[string][]workerapi.Finding{}}
	exam, err := mv.checkModes(ctx, all, Anywhere)
	switch {
	case err == nil:
	case exam.Unfinished():
		out.Way = api.WayUnknown
	case errs.KindOf(err) != errs.Refused:
		return out, err
	default: // all refuse, so ask the best one for its reasons
		out.Way = api.WayNone
		if best, none := mv.chooseTarget(all.members[0].Workload, nil); none == nil {
			exam, err = mv.checkSet(ctx, all, best)
			if err != nil {
				return out, err
			}
		}
	}
	out.To = exam.target
	if out.Way == api.WayNone {
		for i := range all.members {
			if i >= len(trees) || trees[i].Spec.Traits().Supervised {
				all.members[i].mode = migration.Auto
			}
		}
		if cold, err := mv.checkTargets(ctx, all, Anywhere, mv.checkFallback); err == nil {
			out.Way, out.To = api.WayCold, cold.target
		}
	}
	var said []workerapi.Finding
	for i, t := range trees {
		for _, f := range all.findingsOf(i, len(trees), exam, err) {
			if f.Verdict != workerapi.NoGo && f.Grade == "" || slices.Contains(said, f) {
				continue
			}
			said = append(said, f)
			f.Mend = t.Spec.AfterAdoption(f.Mend)
			out.Why[t.Spec.Name] = append(out.Why[t.Spec.Name], f)
		}
	}
	return out, nil
}

// findingsOf returns the findings about member i. The set's first members, up to index trees, are unadopted trees, and
// i is one of them. Member 0 also gets the findings about the whole set, and the objections to the members that are
// already workloads. err is the examination's error.
func (s *set) findingsOf(i, trees int, exam Examination, err error) []workerapi.Finding {
	switch m := s.members[i]; {
	case !exam.targetChecked: // no host is there to ask
		return append(s.weigh(m.inv.Findings), workerapi.Finding{
			Check: "target", Host: m.Owner, Verdict: workerapi.NoGo, Detail: err.Error(), Mend: "uncordon a host, or let another one join",
		})
	case i > 0:
		return exam.otherMembers[i-1].exam.Findings
	}
	findings := exam.OwnFindings()
	adopted := exam.otherMembers[trees-1:] // otherMembers lacks member 0
	for _, m := range adopted {
		for _, f := range m.exam.Findings {
			if f.Verdict == workerapi.NoGo {
				f.Member = m.Name
				f.Detail = m.Name + ": " + f.Detail
				findings = append(findings, f)
			}
		}
	}
	return findings
}
