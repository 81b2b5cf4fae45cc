package track

// The code in mmwatch*.go reports the changes of an address space that its soft-dirty bits miss. BPF programs note them in the
// kernel, so the process is never stopped. It works on x86-64.
//
// It serves the softdirty tracker of [drover/engine/track]. Start with [OpenMMWatch].
//
// # What a soft-dirty bit misses
//
//   - A page is written after its bit was read, and before that is cleared. The programs note every page fault in that
//     time.
//   - mremap moves a whole page table, perhaps away and back while a round reads it. They note where pages are moved
//     to.
//   - A discarded page is read, and becomes the kernel's page of zeros. The tracker sees that its frame differs.
//   - A new or grown mapping is soft-dirty as a whole, so mprotect or a fault makes pages writable without their bits.
//     The mapping then loses its mark in a merge. The programs note each mprotect, and each fault in such a mapping.
//   - Another program clears the bits. The writes to clear_refs are counted.
//
// A noted fault counts for all 2 MiB around it, unless it is a write to a small, protected page. If the kernel skips a
// BPF program, or more than 65,536 notes wait, all pages count as changed, once.
//
// # Before Linux 6.9
//
// Attaching the programs and detaching them waits for an RCU-tasks grace period, and cannot be interrupted. Before 6.9
// that period waits for the init of each pid namespace that is ending, which waits for all its processes. If one of
// those depends on the worker, the three wait for ever, and so does every modprobe. On these kernels:
//
//   - A worker outside the host's pid namespace, as in a container, does not attach the programs and uses hash.
//   - Any other worker attaches them once, at its start, and leaves them until it exits. No move or restore point waits
//     for a grace period. It does not attach them if wp works, and keepers never do.
//   - If attaching takes over 10 s, the worker starts without them and uses hash until its next start.
//
// A worker's exit still waits for a namespace that cannot end, such as one with a process on a dead NFS server. The
// kernel's own deadlock also remains for a privileged container that ends inside modprobe just as the worker exits.
