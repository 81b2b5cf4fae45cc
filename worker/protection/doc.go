// Package protection takes the restore points of this host's protected workloads, on their schedule.
// coordinator/protection tells it which to take, and who keeps them.
//
// Guard (guard.go) has a loop for each workload (schedule.go), which waits until a point is due, or until a failed one is
// to be tried again. For each point (point.go) it opens a points.Delivery to the hosts that keep it, and has a
// points.Taker fill that. The Taker is the workload's, from package service, which goes on to the packages snapshot and
// capture. failing.go counts the failures of each host that keeps points.
//
// # Consistent sets
//
// Points of several workloads can share an instant (together.go): no tree resumes until all have paused, and if one
// cannot be dumped at that moment, all try again (barrier.Instant). The previous point is kept until the source reports
// all members complete, so a common instant always exists. An unconfirmed point is marked apart, and is used only if the
// other members have theirs.
//
// Members with a volume in common read its last changes when all are frozen and dumped, and resume when all have. So
// their copies are equal, and a recovery takes the outermost.
package protection
