package moves

import (
	"context"
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
	workerapi "drover/worker/api"
)

// Tree is a running tree that is no workload, as its host has seen it.
type Tree struct {
	Spec      workload.Spec
	Inventory workerapi.Inventory
}

// Outlook is how trees could leave their host.
type Outlook struct {
	Way api.Way
	To  string                         // the host that takes them, or else the best of those that refuse
	Why map[string][]workerapi.Finding // by tree: the objections to a live move, and the warnings
}

// Foresee says how a drain could move trees of a host if they were adopted, together with each other and with these
// workloads. It changes nothing.
func (mv *Moves) Foresee(ctx context.Context, host string, trees []Tree, workloads []string) (Outlook, error) {
	all := &set{}
	for _, t := range trees {
		inv, err := withSpec(t.Inventory, t.Spec)
		if err != nil {
			return Outlook{}, err
		}
		all.members = append(all.members, member{Workload: record.Workload{Name: t.Spec.Name, Spec: t.Spec, Owner: host, Life: record.Started}, inv: inv, asked: true})
	}
	if err := mv.enlist(all, workloads, true); err != nil {
		return Outlook{}, err
	}
	if err := mv.inspectAll(ctx, all.members[len(trees):]); err != nil {
		return Outlook{}, err
	}
	out := Outlook{Way: api.WayLive, Why: map[string][]workerapi.Finding{}}
	seen, err := mv.judgeFor(ctx, all, Anywhere)
	switch {
	case err == nil:
	case seen.Unfinished():
		out.Way = api.WayUnknown
	case errs.KindOf(err) != errs.Refused:
		return out, err
	default: // all refuse, so ask the best one for its reasons
		out.Way = api.WayNone
		if best, none := mv.chooseTarget(all.members[0].Workload, nil); none == nil {
			seen, err = mv.judgeSet(ctx, all, best)
			if err != nil {
				return out, err
			}
		}
	}
	if out.To = seen.target; out.Way == api.WayNone && len(all.members) == 1 && trees[0].Spec.Traits().Supervised {
		if cold, err := mv.judgeFor(ctx, &set{members: all.members, mode: migration.Cold}, Anywhere); err == nil {
			out.Way, out.To = api.WayCold, cold.target
		}
	}
	for i, t := range trees {
		findings := seen.Findings
		if !seen.judged { // no host is there to ask
			findings = append(all.weigh(t.Inventory.Findings), workerapi.Finding{
				Check: "target", Host: host, Verdict: workerapi.NoGo, Detail: err.Error(), Mend: "uncordon a host, or let another one join",
			})
		} else if i > 0 {
			findings = asSeenBy(seen, i-1)
		}
		for _, f := range findings {
			if f.Mend = t.Spec.BeforeAdoption(f.Mend); f.Verdict == workerapi.NoGo || f.Grade != "" && !isMates(f, seen) {
				out.Why[t.Spec.Name] = append(out.Why[t.Spec.Name], f)
			}
		}
	}
	return out, nil
}

// asSeenBy returns the findings of one of the mates, followed by the objections to the other members.
func asSeenBy(seen Examination, i int) []workerapi.Finding {
	m := seen.mates[i]
	findings := append([]workerapi.Finding{}, m.seen.Findings...)
	for _, f := range seen.Findings {
		if f.Verdict != workerapi.NoGo || strings.HasPrefix(f.Detail, m.Name+": ") {
			continue
		}
		if f.Check != workerapi.CheckSet && !isMates(f, seen) {
			f.Detail = seen.Inventory.Workload + ": " + f.Detail
		}
		findings = append(findings, f)
	}
	return findings
}

// isMates reports whether a finding of a set is about another member than the first.
func isMates(f workerapi.Finding, seen Examination) bool {
	for _, m := range seen.mates {
		if strings.HasPrefix(f.Detail, m.Name+": ") {
			return true
		}
	}
	return false
}
