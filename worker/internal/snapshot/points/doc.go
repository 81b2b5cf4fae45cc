// Package points keeps restore points: snapshots of a running tree on other hosts, from which the workload is recovered
// if its host is lost.
//
// On the tree's host a Guard periodically takes a point and sends it. On the receiving host a Store keeps it. Only the
// changes since the previous point are sent, as passes of worker/internal/files/mirror over the parts of a copy (layout.go): the
// tree's files, its memory as a file (Memory), and CRIU's images of everything else.
//
// For each workload a Store has a complete base on disk, a log of later changes (log.go), and a second copy that
// follows the log (copies.go). A new point counts once its changes are in the log and their digest matches. So a
// complete point exists after any interruption, and a point costs only what has changed.
//
// Points of several workloads can share an instant: together.go takes them together, and Barrier makes their freezes
// overlap. Such a point is "apart", and does not replace the previous one, until its source confirms that all were
// stored.
//
// An encrypted point has a seal, which authenticates all of it (seal.go). The store reads its points again and again
// (verify.go), and repairs or reports what is damaged (damage.go).
//
// A Store has one value of type kept for each workload. Its parts each have one job: follower (copies.go), history
// (older.go, packed.go), lastPoints (epochs.go), uploader (upload.go) and notebook (notes.go).
//
// Start with guard.go and store.go; wire.go defines the protocol between them.
package points
