// Package protection tells the hosts which restore points to take and to keep, and finds the points that they have. It
// owns the orders given and the doctor's opinions of point hosts. Start with Protector, then orders.go.
//
// The files decide*.go choose which hosts store the restore points of protected workloads, and which orders to send.
// Their functions are pure and depend only on the record and the hosts' reports.
//
// The record names each point host before that host gets a point. It numbers these orders, and each point carries its
// epoch and the number of its order. So a new leader knows, without any clock, which hosts may have a newer point than a
// given one, and the record changes only when the hosts do.
//
// With held output, the record names the hosts that output waits for before the worker is told, and forgets them before
// output may pass. A recovery restores connections only from the newest point of such a host.
//
// A point host has the keys only in memory. After its restart the leader brings them again, also those of lost workloads,
// so that it can verify their points.
package protection
