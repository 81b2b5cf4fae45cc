// Package safety states drover's guarantees as functions of observed facts. The observer may be a state machine, the
// simulator or a witness of real hosts. Each function returns nil or describes the violation.
//
// The rules share no logic with the protocol that they check.
//
// # Migrations
//
//   - At most one copy runs, and only on the recorded owner. The last complete copy is never destroyed.
//   - A verdict stands. Epochs increase, and nobody acts on an old one.
//   - COMMIT requires a complete, held copy. The source ends only after probation, with all memory in place.
//   - RECLAIM discards nothing that the target has written to its files, unless a person decides so.
//   - Once all faults are repaired, every migration ends with one running copy.
//
// # Recovery
//
//   - A workload is taken only from a host where it does not run, or that was declared off.
//   - A lease counts as expired only when it has ended on its host, whoever has renewed it.
//   - A host that was wrongly declared off stops its copy when it reconnects.
//   - Recovery uses no older point than the newest complete one on a reachable host.
//   - It passes over no newer point on a silent host, unless a person names the older one.
//   - The record names a host before that gets a point, and points are dropped only on its order.
//   - The last complete point is never removed, and the last of a tree or an epoch outlives the next one's first.
//   - A host that has copied a point off-site removes only earlier points there, and none of another cluster.
//   - Once all faults are repaired, a protected workload with a complete point is alive.
//
// # Restarts
//
//   - Only the owner can start the workload, now or at its next boot.
//   - A workload is not taken from a host that may undo its end, unless that host was declared off.
//   - A new tree finds the newest files. Only a person's decision goes back to older ones.
//   - Once all faults are repaired, a service that nobody has stopped runs on its owner under supervision, and the
//     record says so.
package safety
