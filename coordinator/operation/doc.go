// Package operation runs the work that takes several steps: it adopts, prepares, starts, stops, restarts, protects,
// drills, recovers and releases. Each verb is written once, for a set, and its steps are calls of api.Calls. Start with
// verbs.go, then Runner.
//
// An operation has two parts. Its check changes nothing: it refuses what cannot work, and notes the state of the
// workloads. The leader records that with the request, and only then runs the steps. So a client is not needed once it has
// submitted.
//
// Single steps are not recorded. The next leader runs the operation from its beginning, and each step either does no harm
// twice, or finds by the noted state that it is done. That leader first waits until it has heard of all hosts, and for a
// while repeats steps that meet an order of the last one.
//
// An operation that fails or is cancelled is undone where half of it would do harm: a restart starts what it has stopped,
// a failed first protection is ended, and a host gets back an address that no service has got. Any other is
// resumed by submitting it again.
//
// A request does not keep: a host that was declared off may have been switched on since. So no leader continues an operation
// after a longer time without a leader, or a step for a workload that somebody has changed meanwhile. A rebuild removes all
// unfinished operations.
//
// While the cluster's level is protocol.Previous, the record cannot hold operations. They outlast their client then, but
// not their leader.
package operation
