// Package tasks finds the threads and forks of a frozen tree that a dump can hide from CRIU, and reads them. Start with
// [Choose].
//
// CRIU runs code in each thread and process to dump it, and rebuilds each from nothing. So drover hides a tree's plain
// threads and forks from CRIU, reads them itself, and clones them on the target ([drover/engine/tasks]).
// `drover show` says how many a move has carried, how many it has left to CRIU, and why.
//
// `move_tasks: criu` in a worker's configuration leaves them to CRIU in that host's dumps and restores.
//
// # What is plain
//
// A thread is plain if it equals the first thread of its process in all but the list below. A fork is plain if it so
// equals its parent, and all its threads are plain. fields.go names the kernel's fields that must be equal or unused.
// These may differ:
//
//   - In a thread: registers, name, signal mask and stack, rseq, robust list, the address cleared at its end,
//     parent-death signal, nice value, policy, ids, capabilities, up to 32 groups.
//   - In a fork: signal handlers, ITIMER_REAL, limits, umask, oom_score_adj, dumpability, the bounds of heap and
//     arguments, a session of its own without a terminal.
//   - In a fork's memory: private anonymous mappings; mappings of regular files that have a name; the content of
//     private ones; the parent's may be missing.
//   - In its descriptors: their numbers; regular files that have a name and no other descriptor; signalfds; carried
//     ([drover/engine/conns]) connections and epoll files.
//
// CRIU keeps each task that has children, a pending signal, a lock, a POSIX timer, locked memory or a shadow stack, or
// that is stopped. It also keeps a fork that has executed a program, changed its directory, or has any other descriptor
// of its own, such as a pipe, a unix socket or a connection with queued data. And it keeps a fork whose own group or
// session has other members, of which its parent has a pidfd, whose periodic timer has expired, or that has a zombie as
// a sibling in a pid namespace. The threads of such a process can still be plain.
//
// CRIU dumps everything in these cases:
//
//   - The tree has fewer than 16 plain tasks.
//   - It has a seccomp filter other than drover's own, as containers and hardened units have. drover can answer CRIU's
//     calls only later in such a dump (engine/criu).
//   - The source is no x86-64, or cannot carry connections, or the target does not take them.
//   - In the last ten minutes a dump of the tree has failed while tasks were hidden, or has met a thread in vfork. The
//     keeper's log has the reason.
//
// The forks of a set's member are plain only without connections and epoll files of their own.
//
// # The dump
//
//  1. The cgroup is frozen. BPF iterators read all tasks, mappings and descriptors. If forks have connections, those
//     are locked and chosen.
//  2. While CRIU stops the tree, drover answers its listings of /proc/PID/task without the plain tasks. The injector
//     stops those with ptrace, and reads their registers. The cgroup thaws.
//  3. While CRIU dumps, drover writes the forks' pagemaps and pages.
//  4. It then writes the images that CRIU would have written, from those of the parent. The dump fails unless CRIU has
//     dumped exactly what it was shown.
//  5. For the hold, the cgroup is frozen again. The dump fails unless the injector still has all tasks stopped.
//
// No code runs in a hidden task, so no crash leaves one with wrong registers. If the keeper dies, the injector keeps
// them stopped until CRIU has rolled back. If the injector is killed, they run while CRIU dumps, and the dump fails.
// They can then meet a connection in repair mode, as the whole tree can if CRIU is killed. The injector reaps those
// that are killed, so that a tree can be ended without CRIU.
//
// Pages of private file mappings that a fork still shares with its parent are only listed, in drover-clones.img. They
// are recognized by their frames. These are mostly the relocated pages of libraries. The trackers read a process that
// may share pages through /proc/PID/mem, because process_vm_readv would give it a copy of each.
//
// A restore point gets those pages when the tree runs again (image.ExpandClones). So it has no format of its own, and
// its restore takes as long as CRIU needs.
//
// # Tests
//
//   - `go test ./testenv/engine -run ImagesOfPlainTasks`: each field of the images, and each page, equals CRIU's.
//   - `go test ./testenv/e2e/programs -run PlainThreadsAndForks`: all that the kernel tells of a copy equals the
//     source's, and each task finds its state.
//   - `go test ./testenv/engine -run ClonedForksShare`: forks with drawn changes to their mappings find their memory,
//     and share the rest.
//   - `go test ./testenv/engine -run HiddenOrCloned`: the table of blocking calls ([drover/engine/calls]).
//   - `go test ./testenv/engine -run NoDeath`: the deaths of the injector, of CRIU and of a clone release nothing.
//
// The trees of the kill points ([drover/testenv/e2e/moves]), of the year, of the drawn programs and of a set have plain
// threads or forks too.
package tasks
