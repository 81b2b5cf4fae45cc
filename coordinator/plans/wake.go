package plans

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/migration"
)

// waker finds the plans to reevaluate after a change of the record. The hosts' reports are not in the record, so plans
// that have begun are also reevaluated at each tick. Only the plan loop uses a waker.
type waker struct {
	plans map[string]*watchedPlan
	moves map[migration.ID]watchedMove // those that have not ended
}

// watchedPlan is a plan as it was at its last decision.
type watchedPlan struct {
	created time.Time
	state   api.PlanState
	await   Await
	again   bool // it decides at the loop's next pass, whatever has changed
}

type watchedMove struct {
	Concern
	plan    string
	decided bool
}

// due returns the plans that have something to decide, the oldest first, and the names of those that are over.
func (k *waker) due(s *record.State, tick bool, now time.Time) (due []api.Plan, over []string) {
	for name, w := range k.plans {
		if p, ok := s.Plans[name]; !ok || !p.Created.Equal(w.created) || !Active(p) {
			delete(k.plans, name)
			over = append(over, name)
		}
	}
	var awake []api.Plan
	for name, p := range s.Plans {
		if asleep(p, now) || record.PlanEnded(p.State) && k.plans[name] == nil && (p.State != api.PlanCancelled || !Active(p)) {
			continue
		}
		awake = append(awake, p)
	}
	if len(awake) == 0 {
		return nil, over
	}
	news := k.advanced(s)
	for _, p := range awake {
		w := k.plans[p.Spec.Name]
		if w == nil {
			w = &watchedPlan{created: p.Created}
			k.plans[p.Spec.Name] = w
		}
		concerns := func(m watchedMove) bool { return m.plan == p.Spec.Name || w.await.Concerned(m.Concern) }
		if tick || w.again || w.state != p.State || slices.ContainsFunc(news, concerns) {
			w.state, w.again, w.await = p.State, false, Await{}
			due = append(due, p)
		}
	}
	slices.SortFunc(due, func(a, b api.Plan) int {
		return cmp.Or(a.Created.Compare(b.Created), strings.Compare(a.Spec.Name, b.Spec.Name))
	})
	return due, over
}

// advanced returns the moves that have got their verdict, or have ended, since the last call.
func (k *waker) advanced(s *record.State) (news []watchedMove) {
	before := k.moves
	k.moves = make(map[migration.ID]watchedMove, len(before))
	for id, m := range s.Migrations {
		if m.IsOver() {
			continue
		}
		about := Concern{Source: m.Source, Target: m.Target, Workload: m.Workload, Group: s.Workloads[m.Workload].Group}
		if k.moves[id] = (watchedMove{about, m.Plan, m.Phase.Decided()}); m.Phase.Decided() && !before[id].decided {
			news = append(news, k.moves[id])
		}
	}
	for id, m := range before {
		if _, goesOn := k.moves[id]; !goesOn {
			news = append(news, m)
		}
	}
	return news
}

// wake marks a plan for reevaluation in the loop's next pass.
func (k *waker) wake(name string) {
	if w := k.plans[name]; w != nil {
		w.again = true
	}
}
