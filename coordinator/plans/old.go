package plans

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/wait"
)

// A plan that has ended is kept for plansAtLeast. After that it goes when it is older than plansAtMost, or when the
// newer ones are too many or too large.
const (
	plansAtLeast  = time.Hour
	plansAtMost   = 30 * 24 * time.Hour
	maxEndedPlans = 200
	maxEndedItems = 50_000
	pruneEvery    = time.Minute
)

// removeOldPlans removes ended plans that oldPlans selects, until ctx is done.
func (ps *Plans) removeOldPlans(ctx context.Context) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, pruneEvery) {
		var old []string
		ps.node.Read(func(s *record.State) { old = oldPlans(s, time.Now()) })
		for _, name := range old {
			if _, err := ps.node.Propose(ctx, ps.node.Self(), record.PlanRemove{Name: name}); err != nil {
				ps.node.Log.Info("an old plan was not removed", "plan", name, "error", err)
				break
			}
			ps.surveys.Delete(name)
		}
	}
}

// oldPlans returns the plans to remove from the record. A plan stays while a maintenance still needs its result.
func oldPlans(s *record.State, now time.Time) (names []string) {
	ended := slices.DeleteFunc(node.Sorted(s.Plans), Active)
	slices.SortStableFunc(ended, func(a, b api.Plan) int { return b.Ended.Compare(a.Ended) })
	items := 0
	for newer, p := range ended {
		age, crowded := now.Sub(p.Ended), newer >= maxEndedPlans || items >= maxEndedItems
		needs := func(m api.Maintenance) bool { return m.Plan == p.Spec.Name && m.Ended.IsZero() }
		if (age > plansAtMost || age > plansAtLeast && crowded) && !slices.ContainsFunc(s.Maintenances, needs) {
			names = append(names, p.Spec.Name)
		}
		items += len(p.Items)
	}
	return names
}
