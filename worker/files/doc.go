// Package files lists the directories that go with a workload, and copies them. A driver returns the List. A Sender
// writes its changes in passes, and a Receiver applies them, for moves, checkpoints and restore points alike.
//
// # tmpfs mounts
//
// The files tmpfs*.go handle a tree's own tmpfs mounts, such as /dev and /dev/shm. Own finds them on the source, and a
// TmpfsPlace recreates them on the target.
//
// CRIU would archive them during the freeze, which takes 10 s for 300 MB. drover copies them like volumes instead. The
// target fills a tmpfs in the keeper's mount namespace, and CRIU mounts it into the tree as an external mount. That
// memory is charged to the worker's cgroup.
//
// drover handles up to eight such mounts. It leaves a mount to CRIU if it is duplicated, hidden, shared, read-only or has
// unknown options, or if the tree's processes see different mounts. If the mounts change just at the freeze, the dump is
// retried. Checkpoints always leave these files to CRIU.
//
// A file is read again if its times changed, if it is mapped or open read-write, or if fanotify reports that a writer
// closed it. Without fanotify, all files are read.
//
// # Limits of tmpfs mounts
//
//   - A file that stays mapped or open read-write is compared in full in the freeze.
//   - Deleted files that are still open go through CRIU's images, up to 1 GiB each.
//   - A descriptor in a socket's queue is invisible. A write through a temporary mapping is missed if the file's only
//     descriptor was queued both in the last round and in the freeze.
package files
