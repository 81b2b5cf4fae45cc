// Package track finds the pages of a running tree that may have changed since the previous round.
//
// It reads other processes' memory but never writes it, and the caller decides what to do with the pages. Start with
// Tracker and Exact in track.go, then exact.go, which makes the rounds of wp.go and bits.go.
//
// # The choice of a tracker
//
// drover uses the first tracker that works on the source, unless --tracker selects one. Where softdirty does not work,
// that name means the default. If a tracker fails during a move, the next starts over, and the report says so.
//
//   - wp needs Linux 6.12.11, as in Debian 13. A round reads the written pages, and the freeze those written recently.
//   - softdirty reads the same pages. It needs x86-64, soft-dirty bits, BPF tracing with BTF, and Linux before 6.15.
//   - hash works anywhere. Each round hashes all memory.
//
// Only the kernel is trusted to say that a private page is unchanged. The 64-bit hashes of hash are no proof, so its
// freeze compares every page by its 128-bit digest ([drover/transfer]). A change missed in a round costs time, but cannot
// corrupt memory. hash lengthens every move and restore point in proportion to the memory.
//
// # The wp tracker
//
// wp uses asynchronous userfaultfd write protection and the PAGEMAP_SCAN ioctl. Both exist since Linux 6.7, but until
// 6.12.11 a remapped page could pass for unwritten. A worker tests that behaviour at its start, so a vendor's backport
// counts. Each round fetches the written pages and protects them again in one step, then reads them. New processes and
// mappings are picked up in the next round.
//
// Besides written pages, the freeze treats these as changed:
//
//   - shared and file-backed memory, mappings not yet tracked, and pages that could not be read;
//   - all memory of a process that has a file open with O_DIRECT or on FUSE, an io_uring that is not plain or pinned
//     pages (VmPin);
//   - pages found by the last round. A device, FUSE or process_vm_writev may have pinned one before it was protected.
//     Only the freeze guarantees that no call of the tree is in progress.
//
// A process that is traced, has fewer than two free descriptors or uses its own userfaultfd is hashed instead. The
// round's report gives the reason.
//
// # Limits of the wp tracker
//
//   - A round splits a shared mapping that begins to grow, or is replaced by a larger one, between two of the tracker's
//     system calls. The program's next mremap of that mapping then fails with EFAULT.
//   - The first write to a page after each round causes a page fault and splits a huge page. After a rollback, khugepaged
//     merges the pages only slowly.
//
// # The softdirty tracker
//
// Writing to clear_refs protects all pages of a process. The next write to a page faults, and sets its soft-dirty bit.
// Each round reads the bits and frame numbers from pagemap, clears the bits, and then reads the pages.
//
// A clear bit is no proof. A page is unchanged only if it is also in the same frame, and no BPF program has noted it
// either. [drover/engine/track] lists the changes that a bit misses.
//
// The freeze treats the same memory as changed as with wp, and hashes the same processes because of pinned pages. A
// worker tests the programs at its start. If the kernel refuses them, as under lockdown=confidentiality, the host uses
// hash.
//
// The process is never stopped, so a worker that dies leaves nothing to undo. But its page faults wait while the bits are
// cleared, and an access to a huge page waits while that is split. `drover show` reports how often and how long, for a
// move and for the newest restore point.
//
// # What a soft-dirty bit misses
//
// BPF programs (mmwatch*.go, from [OpenMMWatch]) note these changes in the kernel, so the process is never stopped. They
// work on x86-64.
//
//   - A page is written after its bit was read, and before that is cleared. The programs note every page fault in that
//     time.
//   - mremap moves a whole page table, perhaps away and back while a round reads it. They note where pages are moved to.
//   - A discarded page is read, and becomes the kernel's page of zeros. The tracker sees that its frame differs.
//   - A new or grown mapping is soft-dirty as a whole, so mprotect or a fault makes pages writable without their bits.
//     The mapping then loses its mark in a merge. The programs note each mprotect, and each fault in such a mapping.
//   - Another program clears the bits. The writes to clear_refs are counted.
//
// A noted fault counts for all 2 MiB around it, unless it is a write to a small, protected page. If the kernel skips a
// BPF program, or more than 65,536 notes wait, all pages count as changed, once.
//
// # The softdirty tracker before Linux 6.9
//
// Attaching the programs and detaching them waits for an RCU-tasks grace period, and cannot be interrupted. Before 6.9
// that period waits for the init of each pid namespace that is ending, which waits for all its processes. If one of those
// depends on the worker, the three wait for ever, and so does every modprobe. On these kernels:
//
//   - A worker outside the host's pid namespace, as in a container, does not attach the programs and uses hash.
//   - Any other worker attaches them once, at its start, and leaves them until it exits. No move or restore point waits
//     for a grace period. It does not attach them if wp works, and keepers never do.
//   - If attaching takes over 10 s, the worker starts without them and uses hash until its next start.
//
// A worker's exit still waits for a namespace that cannot end, such as one with a process on a dead NFS server. The
// kernel's own deadlock also remains for a privileged container that ends inside modprobe just as the worker exits.
//
// # Limits of the softdirty tracker
//
//   - A mapping that has grown, such as the heap after brk, is read in full in the next round. If it grows between the
//     last round and the freeze, it costs as much as with hash. The prediction includes that.
//   - A huge page has one bit. A round therefore splits the huge pages that were written or whose mapping has grown.
//     khugepaged merges them again only slowly.
//   - pagemap has an entry for each unused page too, so a round reads 2 MiB for each GiB that a process has mapped. It
//     skips mappings without any access, whose pages the freeze reads.
//   - The tracker needs 6 KiB for each page table, which is 0.3 % of dense memory.
//   - While the programs are attached, each page fault of the host runs one or two of them. That is while any tree is
//     tracked, and before Linux 6.9 ([drover/engine/track]) as long as the worker runs.
//   - Pages that a program's own userfaultfd puts in place, or unprotects, can be missed. CRIU refuses such a program.
//
// # CRIU's pre-dump
//
// drover does not use CRIU's pre-dump, which trusts the bits alone. It misses pages that mremap has moved together with
// their page table, because the kernel sets no soft-dirty bits for them (move_normal_pmd in mm/mremap.c).
//
// # Tests
//
// `go test ./testenv/engine -run 'TestWhatTrackers|TestTrackersUnderDrawn'` compares the tracked memory byte for byte
// with the frozen tree, under mmap, munmap, mremap, madvise, fork, brk and mprotect. `make soak JOB=repeats` has a long
// run. `make soak JOB=trackers` draws programs that also discard, swap and use huge pages, for each of Debian's kernels.
package track
