// Package workloads manages the workloads of one host: it starts, adopts, stops, inspects, checkpoints and restores
// them, lends them to migrations, and makes reservations for incoming ones.
//
// It owns the records in the state directory, and each workload's keeper, cgroup, network namespace, output directory
// and file copying. It never contacts another host or decides who owns a tree; it only rejects requests with an
// outdated epoch. It implements Host, SourceTree and Reservation of worker/tree.
//
// Start with Host. record.go defines the stored state and place.go a tree's host resources. lend.go and reserve.go are
// the source's and the target's side of a migration; carry.go, receive.go and mirror.go copy the files.
package workloads
