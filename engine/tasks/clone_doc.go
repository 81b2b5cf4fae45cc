package tasks

// The code in clone*.go turns the plain threads and forks of a restored process into lists of system calls that create them.
// [drover/engine/tasks] says which tasks are plain.
//
// The package only computes. Start with WriteScript. It is for x86-64.
//
// # The restore
//
// The injector reads the images, and takes the tasks out of CRIU's view. When CRIU holds the rest, their parents still
// have all privileges. The injector then has each make a list of system calls, which creates the clones under their
// ids. Each clone goes on with a list of its own:
//
//  1. A fork gets its mappings, and the pages of files that it has changed. It inherits the others.
//  2. It keeps the anonymous pages that it shares ([drover/engine/tasks]), and sends a userfaultfd to the
//     filler ([drover/engine/filler]) for the rest.
//  3. It opens its files, takes its connections from the injector that has built them, and fills its epoll files.
//  4. Each task sets its signals, priority and credentials, and a fork its seccomp filter.
//
// Any call with an unexpected result fails the restore, before the verdict.
//
// A clone cannot run during the hold. It waits in pause with all signals blocked, and does not have its registers. The
// handover ([drover/engine/calls]) sets them after COMMIT, while the cgroup is frozen.
//
// The tree cannot run without its clones. CRIU restores the root to address 0, where it dies. The handover corrects
// that last. If the injector or a clone has died, the copy is killed, and the verdict is RECLAIM.
//
// CRIU restores a hidden task in these cases, and then all other threads of its process too:
//
//   - The tree enters a user namespace, or the task has an AppArmor profile.
//   - Another file refers to it, such as a pidfd, or its filter forbids pause.
//   - Another thread of its process is not plain in the images.
