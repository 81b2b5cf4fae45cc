// Package points sends restore points to other hosts, and keeps them there. A point is a snapshot of a running tree, from
// which the workload is recovered if its host is lost.
//
// Package protection says when one is taken.
//
// On the tree's host a Sender (sender.go) sends each point. On the receiving host a Store keeps it. Only the changes
// since the previous point are sent, as passes of worker/files/mirror over the parts of a copy (layout.go): the tree's
// files, its memory as a file (Memory), and CRIU's images of everything else.
//
// An encrypted point has a seal, which authenticates all of it (seal.go). The store reads its points again and again
// (verify.go), and repairs or reports what is damaged (damage.go). It says which of them need a trial (trial.go).
//
// A Store has one value of type kept for each workload. Its parts each have one job: follower (copies.go), history
// (older.go, packed.go), lastPoints (epochs.go), uploader (upload.go) and notebook (notes.go).
//
// Start with sender.go and store.go; wire.go defines the protocol between them.
//
// # How a point is taken
//
// Two rounds send the changes while the tree runs. CRIU then dumps the paused tree, and the last changes are copied to
// local memory and sent after it resumes. The tracker stays attached, so a point costs only what changed, except that
// shared memory ([drover/worker/move]) is hashed in full. One round is therefore enough for a tree that is mostly
// unchanged shared memory. Of the pages in CRIU's images, too, only those travel that differ from the previous point's.
//
// Changes are compressed with S2, or with zstd if the link carried the previous point at less than 30 MiB/s. Only time in
// which TCP had a backlog ([drover/transfer]) counts. Both hosts compare a SHA-256 of the frames' keyed digests.
//
// Sockets are not locked, so no packet is lost. If the worker dies during the pause, the keeper resumes the tree at once;
// unlike in a migration, no verdict can be pending.
//
// For a point with files only, the keeper holds the tree with the cgroup freezer instead of CRIU, under the same rules.
//
// # Format on disk
//
// A point is a checkpoint directory under points/ in the storing host's state directory. Memory is one sparse file,
// memory/pages, with a 1 GiB region for each GiB of address space in use; the manifest maps them. memory/seal has the
// point's seal. legacy.go has what differs in the points of earlier releases.
//
// Writing each page in place would be too slow for frequent points, so the host keeps three parts:
//
//   - The base is a complete point, synced to disk.
//   - The log has the changes since the base (log.go). A point counts once its changes are on disk and their digest
//     matches.
//   - A second copy follows the log, so that the newest point can be restored at once (copies.go).
//
// When the log reaches half the size of the point, the second copy is synced and swaps roles with the base, and the log
// is trimmed. The newest point therefore survives a crash at any moment.
//
// Each 4 KiB block is encrypted separately with AES-256-GCM, so that it can be updated in place. A table of nonces and
// tags precedes every 128 blocks, which keeps the files copyable with cp. AES-XTS would need no table, but is much slower
// in Go.
package points
