// Package sealed stores a tree's memory pages on disk without exposing their secrets. It defines the format and the
// key; the caller assigns the page numbers.
//
// With store_spill, the slots of a target's store that do not fit into memory go to an unnamed file in that directory.
// The file vanishes with its last process, and is not shrunk before that. The file system must support O_TMPFILE; tmpfs
// is refused.
//
// Each page is encrypted with AES-256-GCM, under a key for that store and a nonce that counts writes. Unlike AES-XTS,
// this detects a page that the disk has changed; the move then fails and the source resumes. The key and 24 bytes per
// page stay in memory. The key is locked, but its expanded form in Go's heap can be swapped.
package sealed
