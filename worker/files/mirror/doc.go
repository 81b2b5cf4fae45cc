// Package mirror keeps a remote copy of directories up to date, block by block, while programs write to them.
//
// A [Source] makes passes. Each writes the changes since the previous one to a stream, and Apply applies them to the
// copy. The copy is changed in place, so nothing else may use it meanwhile. A pass over a frozen tree misses no change,
// however it was made.
//
// Content is tracked by inode, so a renamed or hard-linked file is not sent again. Holes stay holes. Owners, modes,
// times, extended attributes (including ACLs, capabilities and labels), fifos and device nodes are copied; sockets are
// not.
//
// A file on which the tree has a write lease is read through the tree's own descriptor (leased.go).
//
// An encrypted copy can have an Inventory, which records what Apply writes and later shows whether the copy is still
// intact (inventory.go, check.go). Unpack makes a plain copy of an encrypted one.
//
// Start with source.go and apply.go; record.go defines the stream.
//
// # Blocks
//
// The source keeps a keyed digest (internal/crypto/blocksum) of each 4 KiB block that the target has. A pass reads the
// files that may have changed and sends the differing blocks, as one changes file in the page stream. The freeze makes
// two passes: one during the dump, and one for CRIU's own changes afterwards.
//
// Large changing files stay mapped during the move, so comparing them costs only the digests, which are spread over all
// CPUs.
//
// A file may have changed if:
//
//   - its inode, times, size, owner or mode differ;
//   - it changed within a second before the last inspection of the processes, or later. A further write could have the
//     same timestamp;
//   - a process maps it writable, could make its mapping so, or could have asynchronous direct writes in flight;
//   - it is on a tmpfs, where writes through a mapping update no timestamp.
//
// Searching for holes takes the file's lock, so a pass waits for buffered writes in progress. It does not wait for an
// asynchronous direct write that outlasts the dump; CRIU does not restore such a request either.
//
// # Memory use
//
// Digests take 4 MiB of memory per GiB of files, up to 256 MiB ([MostMemory]). Beyond the first 8 MiB, the source uses
// only unreserved memory and leaves 512 MiB free (PassOptions.Lend). Files whose digests do not fit are sent whole when
// they change.
//
// A source also needs a few hundred bytes per name and a few 1 MiB buffers. Apply needs one such buffer.
//
// # Reusing files on the target
//
// Before the first round, the source asks on the drover-files channel for files of 256 KiB or more (ask.go, tell.go).
// The target copies files of the same name out of its set-aside directory, by reflink where possible. It returns block
// digests computed from those copies, so neither names nor timestamps are trusted.
//
// # Kernel events
//
// BPF programs on tracepoints let a pass skip unchanged data, and spare the freeze a walk over many files. They need
// BTF and ext4, XFS or btrfs. drover probes each volume with a scratch file, and the worker logs why events are
// unavailable.
//
// Overlayfs is excluded, because it hides the underlying file and dirty pages would appear clean. A container's layer
// is read from the overlay's upper directory, where events work.
//
// Events for the changed parts of a file need Linux 6.6 (events.go, package cachewatch). They cover files of 2 MiB or
// more, once a volume has 64 MiB of them, and at most 65,536 files per host. Without them, a changed file is read in
// full.
//
// Events for changed names and attributes need Linux 6.13 (follow.go), and are used for volumes with more than about
// 500 names. They report each inode whose ctime is set. fanotify is unsuitable because it misses writes through
// mappings. A pass examines:
//
//   - all names of a file that was reported, has changed recently or has a mapping that may write;
//   - the entries of a directory that was reported. From 128 entries on, it examines only those that inotify names, for
//     up to 2,048 directories per volume;
//   - everything below a new or renamed directory;
//   - everything, once, after a lost event, a failed pass or 262,144 changed inodes;
//   - everything, each time, without events or with a mount or btrfs subvolume below the volume.
package mirror
