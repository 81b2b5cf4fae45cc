// Package recovery kills or isolates the hosts of protected workloads and checks `drover recover` against the
// guarantees in docs/recovery.md.
package recovery
