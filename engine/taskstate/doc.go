// Package taskstate handles the state of threads and processes that CRIU neither saves nor refuses.
// [drover/testenv/statelist] lists all state, and says who handles it.
//
// [Read] finds that state with BPF iterators, without stopping or changing a process. It returns what a restore must
// set again as a [Process], and what no restore can set as a [Refusal]. The doctor reads a running tree. Each dump reads
// it again before the freeze, and once more while CRIU dumps it (engine/criu).
//
// A restore sets the state last, when CRIU holds the tree and its plain threads and forks have been cloned. So CRIU's
// tasks and the clones get it in the same way, and a seal hinders no other step. The injector has each task make the
// system calls of [Process.Restore] and [Thread.Restore]. A tree without such state needs no injection.
//
// # Limits
//
// Reading needs a kernel with BTF, and permission to load BPF programs. Without them the doctor refuses, until the
// operator accepts that this state would be lost.
//
// Landlock's rules refer to inodes, which another host does not have. Keys are secrets that the kernel may not give
// back. CRIU loses the tile registers of AMX, so the permission to use them is refused too.
//
// # Tests
//
// `go test ./testenv/e2e/programs -run 'StateThatCRIU|ProtectionKeys'` moves, checkpoints and recovers programs with
// each kind of state, and tries each refusal.
package taskstate
