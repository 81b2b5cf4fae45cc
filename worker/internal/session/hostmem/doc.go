// Package hostmem accounts for a host's memory: reservations for incoming trees, and the page cache.
//
// The page cache holds the pages of workloads that moved away or whose move here failed, so that the next move here
// need not send them again. It uses only spare memory: a reservation that needs the room evicts the oldest entries.
package hostmem
