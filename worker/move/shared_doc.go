package move

// The code in shared*.go builds the shared memory of an incoming tree. Each piece is a memfd that is passed to the engine
// and mapped by the restored processes. Its content is therefore written once, to its final place, and mostly before
// the freeze.
//
// # On the source
//
// Write protection in one process does not reveal writes by another. Shared pages are therefore compared by 128-bit
// hashes, in each round and in the freeze, which grows with their size. drover hides them from CRIU by answering its
// lseek(SEEK_DATA) calls. This applies to mapped objects whose size is a whole number of pages.
//
// # On the target
//
// The source announces its shared objects at the start, largest first. The target prepares files for up to 12 of them
// and fills those during the rounds. The final pass corrects them by digest.
//
//   - For an anonymous mapping or a memfd, CRIU inherits the prepared file.
//   - For a System V segment in the tree's own IPC namespace, the prepared file is the segment, in a namespace that the
//     tree joins.
//   - The engine creates any other segment, and copies the pages in during the freeze.
//   - Anything else, and what was created after the announcement, goes through CRIU's images.
//
// A memfd qualifies if it is mapped writable, has at most one open file description, opened read-write, and has no seal
// that prevents mapping it.
//
// A segment in the host's IPC namespace is not made ahead, because it would outlast a worker that dies. Segments are
// also copied if their key or size has changed since the announcement, or if the
// tree is restored into a sandbox or a new pid namespace. Unattached segments are skipped in the rounds, because
// programs such as PostgreSQL notice an extra attachment.
//
// Prepared pages are charged to the cgroup of the worker or the keepers until the tree ends.
