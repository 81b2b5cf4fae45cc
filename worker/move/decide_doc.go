package move

// The code in decide*.go decides when a source freezes its tree, based on what the rounds measured. All functions are pure: no
// clock, no I/O.
//
// Predict estimates the blackout of freezing now. RoundsState.Next compares that with the user's limits and chooses to copy
// again, freeze or give up. Forecast simulates those decisions from two measured rounds, for a dry run.
//
// After each round, the source takes the first step that applies:
//
//  1. Freeze, if the prediction is within the budget and rounds have stopped shrinking or leave less than 3 ms of work.
//  2. Run another round, if rounds still help.
//  3. Wait for a quiet moment, up to --patience. A patience of up to 10 s is skipped if the pause would be long and
//     exceed one and a half budgets even without writes and on idle hosts.
//  4. Throttle by a further 20 %, after two rounds at the current level, up to --throttle.
//  5. Give up, if strict. Otherwise freeze after a round that matches the best so far, and record the missed budget.
//
// Granting the freeze and starting CRIU take about 50 ms, in which the tree keeps writing. CRIU therefore waits just
// before the freeze, while the source catches up (catchup.go).
//
// A prediction has two parts. The link's comes from the changed data and the measured rate, without the time spent
// yielding the CPUs. The hosts' comes from Costs and from load that has lasted for 100 ms, and earlier moves in the
// record correct it (correct.go). Moves of other workloads count only if there are three, so that the error of one
// workload never corrects another.
