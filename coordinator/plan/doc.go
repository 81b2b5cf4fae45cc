// Package plan decides the next steps of a plan: a batch of migrations or a drain, optionally on a cron schedule. Start
// with Next, a pure function of the plan, the record and the time, which the simulator runs too.
//
// Apply and Drain validate a spec with New and record it with PlanPut. The leader then calls Next for every Active
// plan, after each change of the record and about once a second, and executes the actions:
//
//   - Mark: record PlanItems{Index, From: a.Was, Item: a.Item}.
//   - SetState: record PlanState{From, To, NextRun, Items}.
//   - Cordon: record the cordon.
//   - Abort: propose the verdict Abort. errs.Conflict means that it was already decided, which is fine.
//   - Start: admit a migration of a.Item.Workload to a.To, including the doctor's checks. Then record the item as for
//     Mark, with the migration's id.
//   - Wait: keep a.Why for display; see Waits and Explain.
//
// Repeating or skipping an action is harmless, because Next works from the current state. If a leader dies between a
// Start and its mark, the next leader's Next finds the migration and adopts it.
//
// If the doctor refuses a Start (errs.Refused, Invalid or NotFound), the loop notes that in State.Refused, not in the
// record. Next then tries another host or gives the item up. The loop forgets a refusal after about a minute, so a
// drain with a deadline tries again. Other failures go into State.Delayed with a retry time. Admission takes time, so a
// loop that does not wait for it lists pending moves in State.Starting.
//
// SteerPlan uses Steer, and the dry run of a drain uses Rehearse.
package plan
