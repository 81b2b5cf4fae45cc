// Package workloads manages the workloads of one host: it starts, adopts, stops, inspects, checkpoints and restores
// them, lends them to migrations, and makes reservations for incoming ones.
//
// It serialises the changes of each workload, and decides their order. What depends on a workload's kind is its driver's
// (worker/internal/driver). It never contacts another host or decides who owns a tree; it only rejects requests with an
// outdated epoch. It implements Host, SourceTree and Reservation of worker/internal/tree.
//
// Start with Host. source.go and reserve.go are the source's and the target's side of a migration.
package workloads
