// Package transfer implements the page stream, which carries one migration's memory and files from source to target.
//
// The target keeps a Store of numbered slots of one page each. The sender alone assigns the slots: it knows the digest
// in each slot and the slot that each address last used. While the tree runs, rounds fill slots (PUT). In the final
// pass, with the tree frozen, the sender maps addresses to slots (MAP) and sends new content just before it maps it. An
// unchanged or duplicate page then costs two or three bytes, and a zero page one. The target assembles each space as it
// arrives.
//
// Both ends compute a root digest over the address and content of every page and over every file. The sender ends the
// stream with its digest, and the target answers "staged" if its own is equal.
//
// # Optimizations
//
// A target that implements Placer learns provisional slots during the rounds (PLACE), so it can prepare spaces early.
// Only the final pass is authoritative.
//
// A partly changed page is sent as a patch: the pieces whose hashes differ from the previous content at that address.
// The sender stores only these hashes, not pages. The target verifies the digest of the patched page.
//
// A target may have a page cache from an earlier move (Kept). Those pages fill its first slots, and it announces their
// digests before the first round (HAVE). The sender then treats them as already sent. See docs/internals/transfer.md.
//
// # Framing
//
// Frames (see Frames) have a size limit and a CRC, and each is compressed if that makes it smaller. The target reports
// in STATE how many frames it has applied. That limits the data in flight to Window bytes and lets the sender resend
// the rest after a reconnect. On a fast link with high latency, a stream uses several connections, called lanes. A
// frame takes any free lane, and the target restores the order (merge.go).
//
// The package knows nothing of CRIU, engines, hosts or SSH. A stream runs over any io.ReadWriteCloser, a Space is a
// pair of numbers, and file kinds and metadata are opaque. The caller decides when a round ends and when the tree
// freezes.
//
// # Memory use
//
// A sender holds at most about 36 MiB of buffers: Window bytes of unacknowledged frames, plus the data being hashed and
// compressed. With its encoders it uses less than 80 MiB of Go heap for any link and tree; a test checks this. Its
// table takes about 84 bytes per used slot outside the heap, 2.0% of the tree. A closed sender keeps only statistics.
//
// A receiver uses at most about 12 MiB of buffers, one window of out-of-order frames, and 17 bytes per used slot. Its
// store takes PageSize bytes per used slot outside the heap until it is closed. Room limits the store's memory and can
// let it spill to disk.
//
// Start with Frames in frame.go, then read sender.go and receiver.go side by side, then lanes.go.
package transfer
