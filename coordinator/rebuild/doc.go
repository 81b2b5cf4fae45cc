// Package rebuild has what a leader does so that a lost record can be replaced, and completed afterwards.
//
// Backups (backup*.go) makes encrypted backups of the record, on request and on a schedule, and knows the last ones.
// Takeover (takeover*.go) finds the trees and restore points that hosts have from another record, and lets an admin add
// their workloads to this one.
//
// The commands that make the new record run without a leader: see rebuild.go and restore.go in package coordinator.
package rebuild
