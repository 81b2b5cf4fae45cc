// Package recovery brings lost workloads back from their restore points, and rehearses that. It has three parts:
//
//   - Recovery recovers when a person asks (recover.go), or when a lease has run out (failover.go). It owns the leases
//     that the leader grants, and decide_leases.go has their rules.
//   - Drills (drill*.go) has isolated copies restored and probed, and records how that went. It owns the capacity that
//     drills reserve on hosts, and also orders the trials of restore points. A drill lasts as long as its call, which an
//     operation or a plan makes.
//   - Archive (archive*.go) finds off-site points through the hosts, which have the credentials. It fetches them, and
//     reads the files of any point.
package recovery
