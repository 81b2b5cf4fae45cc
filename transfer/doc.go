// Package transfer implements the page stream, which carries one migration's memory and files from source to target.
//
// The target keeps a Store of numbered slots of one page each. The sender alone assigns the slots: it knows the digest
// in each slot and the slot that each address last used. While the tree runs, rounds fill slots (PUT). In the final
// pass, with the tree frozen, the sender maps addresses to slots (MAP) and sends new content just before it maps it. An
// unchanged or duplicate page then costs two or three bytes, and a zero page one. The target assembles each space as it
// arrives.
//
// Both ends compute a root digest over the address and content of every page and over every file, with SHA-256. The
// sender ends the stream with its digest, and the target answers "staged" if its own is equal.
//
// The package knows nothing of CRIU, engines, hosts or SSH. A stream runs over any io.ReadWriteCloser, a Space is a
// pair of numbers, and file kinds and metadata are opaque. The caller decides when a round ends and when the tree
// freezes.
//
// Start with Frames in frame.go, then read sender.go and receiver.go side by side, then lanes.go.
//
// # Framing
//
// Frames (see [Frames]) have a size limit and a CRC. HELLO and STATE open the stream and negotiate its features. The
// target reports in STATE how many frames it has applied. That limits the data in flight to [Window], 16 MiB, and lets
// the sender resend the rest after a reconnect. CRIU's image files are sent after the dump, each once.
//
// A target that implements Placer learns provisional slots during the rounds (PLACE), so it can prepare spaces early.
// Only the final pass is authoritative.
//
// A target may have a page cache from an earlier move (Kept). Those pages fill its first slots, and it announces their
// digests before the first round (HAVE). The sender then treats them as already sent. worker/move
// says when there is a cache.
//
// # Digests
//
// Pages are identified by content, so a collision would corrupt memory. A digest is a 128-bit AES-GMAC tag under a
// random key that the source sends in HELLO. The workload cannot know the key, and two different pages collide with a
// probability of at most 2^-120. Digests have no meaning outside their stream. GMAC is used because it is faster than
// SHA-256.
//
// A PUT frame has one digest for all its pages, and puts their metadata after the content, which compresses 5 to 10 %
// better. Corruption can therefore be located only to a frame.
//
// # Patches
//
// The source cannot afford to keep old pages. It keeps a 48-bit hash, with a random seed, of each of a page's eight
// 512-byte pieces. When a page changes, it sends only the differing pieces, or the whole page if more than six differ.
// Content that has moved to another address is not patched.
//
// A patch consists of the slot, the base slot, a mask and the pieces. A changed page overwrites its slot when no
// other address uses that slot. This keeps the store as small as the tree.
//
// The target verifies each patched page by its digest. A hash collision, with a probability of 2^-48 per changed piece,
// rolls the move back. Pieces of 256 bytes would save another third of the bytes, but double the memory for hashes.
//
// # Lanes
//
// An SSH channel has a fixed window of 2 MiB, which allows 35 MB/s at a round-trip time of 60 ms. A stream therefore
// uses up to eight connections, called lanes. It starts with one and doubles the number while throughput exceeds 70 %
// of what the windows allow. Lanes stay open until the stream ends.
//
// Frames are numbered and take any free lane. The target applies them in order and drops duplicates (merge.go). When a
// lane fails, the others resend its frames while it reconnects. A stalled lane can block the stream until the SSH
// keep-alive closes it after 5 s.
//
// # Compression
//
// Unless --compression is given, each frame uses the codec that delivers it soonest. An idle link gets s2. A backlog
// leaves time for zstd, at one of two levels. Data goes uncompressed only if that is clearly faster on average, or if
// it does not shrink.
//
// Frames also queue up when either end is short of CPU time, and zstd would make that worse. A backlog therefore counts
// only under a bandwidth limit, or while TCP has at least 128 KiB waiting for the network. Before the freeze, its first
// 40 ms do not count either: compressing a mere burst harder would leave the link idle afterwards.
//
// The link rate is measured from acknowledgements, because socket buffers distort write times. Other codecs are sampled
// now and then, but never in the final pass. When the CPUs are the bottleneck, the first round sends about twice as
// many bytes as `zstd -1` would.
//
// # CPU cost
//
// Compression takes about half of the source's CPU time in a round. The rest is SSH and TCP, reading the tree, digests
// and piece hashes. Omitting compression does not help, because the extra bytes cost more in SSH and TCP than s2 does.
// To see the shares, run `perf record -a -g` beside:
//
//	go test -run '^$' -bench Compare ./testenv/bench -args \
//	    -programs redis -sizes 1G -loads 0 -links unlimited -trackers wp -repeat 1
//
// # Memory use
//
// A sender holds at most about 36 MiB of buffers: Window bytes of unacknowledged frames, plus the data being hashed and
// compressed. With its encoders it uses less than 80 MiB of Go heap for any link and tree; a test checks this. Its
// table takes about 84 bytes per used slot outside the heap, 2.0% of the tree. A very sparse tree costs up to 2 KiB for
// each 2 MiB that it touches. A closed sender keeps only statistics.
//
// A receiver uses at most about 12 MiB of buffers, one window of out-of-order frames, and 17 bytes per used slot. Its
// store takes PageSize bytes per used slot outside the heap until it is closed. Room limits the store's memory and can
// let it spill to disk.
package transfer
