// Package tasks moves plain threads and forks beside CRIU. Start with [Choose] on the source, and with [WriteScript] on
// the target.
//
// CRIU runs code in each thread and process to dump it, and rebuilds each from nothing. So drover hides a tree's plain
// threads and forks from CRIU, reads them itself, and clones them on the target. `drover show` says how many a move has
// carried, how many it has left to CRIU, and why.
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
//   - In a fork's memory: private anonymous mappings; mappings of regular files that have a name; the content of private
//     ones; the parent's may be missing.
//   - In its descriptors: their numbers; regular files that have a name and no other descriptor; signalfds; carried
//     ([drover/engine/conns]) connections and epoll files.
//
// CRIU keeps each task that has children, a pending signal, a lock, a POSIX timer, locked memory or a shadow stack, or
// that is stopped. It also keeps a fork that has executed a program, changed its directory, or has any other descriptor
// of its own, such as a pipe, a unix socket or a connection with queued data. And it keeps a fork whose own group or
// session has other members, of which its parent has a pidfd, whose periodic timer has expired, or that has a zombie as a
// sibling in a pid namespace. The threads of such a process can still be plain.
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
//  1. The cgroup is frozen. BPF iterators read all tasks, mappings and descriptors. If forks have connections, those are
//     locked and chosen.
//  2. While CRIU stops the tree, drover answers its listings of /proc/PID/task without the plain tasks. The injector
//     stops those with ptrace, and reads their registers. The cgroup thaws.
//  3. While CRIU dumps, drover writes the forks' pagemaps and pages.
//  4. It then writes the images that CRIU would have written, from those of the parent. The dump fails unless CRIU has
//     dumped exactly what it was shown.
//  5. For the hold, the cgroup is frozen again. The dump fails unless the injector still has all tasks stopped.
//
// No code runs in a hidden task, so no crash leaves one with wrong registers. If the keeper dies, the injector keeps them
// stopped until CRIU has rolled back. If the injector is killed, they run while CRIU dumps, and the dump fails. They can
// then meet a connection in repair mode, as the whole tree can if CRIU is killed. The injector reaps those that are
// killed, so that a tree can be ended without CRIU.
//
// Pages of private file mappings that a fork still shares with its parent are only listed, in drover-clones.img. They are
// recognized by their frames. These are mostly the relocated pages of libraries. The trackers read a process that may
// share pages through /proc/PID/mem, because process_vm_readv would give it a copy of each.
//
// A restore point gets those pages when the tree runs again (image.ExpandClones). So it has no format of its own, and its
// restore takes as long as CRIU needs.
//
// # The restore
//
// The files clone*.go turn the plain tasks into lists of system calls that create them. They only compute; start with
// [WriteScript].
//
// The injector reads the images, and takes the tasks out of CRIU's view. When CRIU holds the rest, their parents still
// have all privileges. The injector then has each make a list of system calls, which creates the clones under their ids.
// Each clone goes on with a list of its own:
//
//  1. A fork gets its mappings, and the pages of files that it has changed. It inherits the others.
//  2. It keeps the anonymous pages that it shares (see below), and sends a userfaultfd to the filler
//     ([drover/engine/filler]) for the rest.
//  3. It opens its files, takes its connections from the injector that has built them, and fills its epoll files.
//  4. Each task sets its signals, priority and credentials, and a fork its seccomp filter.
//
// Any call with an unexpected result fails the restore, before the verdict.
//
// A clone cannot run during the hold. It waits in pause with all signals blocked, and does not have its registers. The
// handover ([drover/engine/calls]) sets them after COMMIT, while the cgroup is frozen.
//
// The tree cannot run without its clones. CRIU restores the root to address 0, where it dies. The handover corrects that
// last. If the injector or a clone has died, the copy is killed, and the verdict is RECLAIM.
//
// CRIU restores a hidden task in these cases, and then all other threads of its process too:
//
//   - The tree enters a user namespace, or the task has an AppArmor profile.
//   - Another file refers to it, such as a pidfd, or its filter forbids pause.
//   - Another thread of its process is not plain in the images.
//
// # The memory of forks
//
// forklink.go is the connection between the injector that clones a tree's plain forks and the filler of their memory:
//
//  1. While CRIU restores the parents, the injector sends a LinkOffer. The filler finds the equal pages in it.
//  2. When CRIU holds them, the injector sends LinkFill. The filler answers LinkShared, puts those pages into the
//     parents, and sends LinkFilled.
//  3. The injector clones the forks. Each sends a LinkUserfaultfd for its other pages.
//
// Both ends are the same program.
//
// # Shared pages
//
// Equal pages travel once, and the store keeps them once. So the filler knows which anonymous pages a fork has in common
// with its parent: those at the same address and in the same place of the store. It puts them into the parent before the
// forks are cloned. A fork keeps the parent's mapping, and discards all other pages in it.
//
// That happens in the pause, so a move shares at most 32 MiB of the parents' anonymous memory. With `--fill held` it
// shares all of it. Each fork gets its own copy of the rest, and of these pages:
//
//   - its stack, and a mapping whose protection or advice differs from the parent's, or that begins below it;
//   - those that it shares only with other forks, because the parent has changed its own;
//   - those that the parent has touched during the restore.
//
// A fork that stays with CRIU shares nothing, such as one with a request in its queue. So the doctor and the target's
// reservation do not count on any sharing.
//
// # Tests
//
//   - `go test ./testenv/engine -run ImagesOfPlainTasks`: each field of the images, and each page, equals CRIU's.
//   - `go test ./testenv/e2e/programs -run PlainThreadsAndForks`: all that the kernel tells of a copy equals the
//     source's, and each task finds its state.
//   - `go test ./testenv/engine -run ClonedForksShare`: forks with drawn changes to their mappings find their memory, and
//     share the rest.
//   - `go test ./testenv/engine -run HiddenOrCloned`: the table of blocking calls ([drover/engine/calls]).
//   - `go test ./testenv/engine -run NoDeath`: the deaths of the injector, of CRIU and of a clone release nothing.
//
// The trees of the kill points ([drover/testenv/e2e/moves]), of the year, of the drawn programs and of a set have plain
// threads or forks too.
package tasks
