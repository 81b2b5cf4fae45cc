// Package plans runs plans: lists of moves, drains, returns and scheduled drills. It also records the rules that plans
// follow: cordons, labels, groups and limits. Start with Plans, then loop.go.
//
// # Decisions
//
// The files decide*.go choose the next steps of a plan. Start with Next, a pure function of the plan, the record and the
// time, which the simulator runs too.
//
// Apply and Drain validate a spec with NewPlan and record it with PlanPut. The leader then calls Next for every Active
// plan, after each change of the record and about once a second, and executes the actions:
//
//   - Mark: record PlanItems{Index, From: a.Was, Item: a.Item}.
//   - SetState: record PlanState{From, To, NextRun, Items}.
//   - Cordon: record the cordon.
//   - Abort: propose the verdict Abort. errs.Conflict means that it was already decided, which is fine.
//   - Check: have the doctor check a move, and note the result in State.Seen, or as for a refused Start.
//   - Start: admit a migration of a.Item.Workload to a.To, including the doctor's checks. Then record the item as for
//     Mark, with the migration's id.
//   - Claim: show it to the other plans in State.Claims, until this plan's next decision.
//   - Wait: keep a.Why for display; see waits and Explain.
//
// Repeating or skipping an action is harmless, because Next works from the current state. If a leader dies between a
// Start and its mark, the next leader's Next finds the migration and adopts it.
//
// If the doctor refuses a Start (errs.Refused, Invalid or NotFound), the loop notes that in State.Refused, not in the
// record. Next then tries another host or gives the item up. The loop forgets a refusal after about a minute, so a drain
// with a deadline tries again. Other failures go into State.Delayed with a retry time. Admission takes time, so a loop
// that does not wait for it lists pending moves in State.Starting.
//
// SteerPlan uses steer, and the dry run of a drain uses Rehearse.
//
// # Sets and parties
//
// One move takes a whole set along, so only one of its items, the head, is checked and started.
//
// A party is the sets that leave one host for one named target, or for any, and are not known to be independent of each
// other. They get one target, and the doctor checks each before the first goes. Each then has a move of its own, so that
// no pause is longer than it must be. If one fails for good, those that have gone are moved back, and the party is not
// tried again in that run. A party that is under way outlasts the plan's deadline. The record has no parties: Next
// derives them from the items, so a new leader repeats only the checks of those that have not begun.
//
// # Concurrency
//
// A drain starts the workloads with the most memory first. Those that copy within a second run alongside, smallest first.
// A link takes 2 moves, and more while it has less than 2 s of work, up to 16 and up to twice the host's CPUs. Work
// includes volumes, but not roots or images, and moves in probation do not count. A link's speed is measured from past
// moves; the default is the fleet's median, or 1 Gbit/s in a new cluster.
//
// The leader lets a plan's cut-overs run one at a time per host. One that takes three times its prediction (2 to 30 s)
// stops blocking others. A dry run expects a drain to take as long as its busiest link, group or limit.
//
// # Placement
//
// docs/fleets.md lists the preferences. The last is for the least used host. Use is the fraction of memory occupied
// including the workload, plus up to 0.5 for load per CPU, plus 0.1 per incoming move. Within 0.1 of the best, the fewest
// incoming moves and the fewest workloads per CPU win.
package plans
