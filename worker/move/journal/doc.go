// Package journal is the worker's write-ahead log: an append-only file of the steps that sessions are about to take and
// have taken. A step is on disk before it starts, so a restarted worker knows what may have happened.
//
// Each line is one record: the CRC-32C of the rest in hex, a space, and the record as JSON. A torn last line was never
// acted on and is dropped. Damage elsewhere means that a real step is lost, so the journal is refused. Interpreting the
// records is left to worker/move. Start with Open.
package journal
