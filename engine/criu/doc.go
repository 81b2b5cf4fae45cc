// Package criu implements engine.Engine with CRIU 4.2 or later, through `criu swrk`.
//
// It speaks CRIU's RPC protocol, cleans up after a CRIU that died, and turns CRIU's log into useful errors. It knows
// nothing of workloads, and of the network only CRIU's lock rules. Start with Engine.Dump in dump.go, whose steps are
// in dump_steps.go, and Engine.Restore in restore.go. swrk.go has the RPC protocol, and explain.go reads the log. Most
// other files each work around one limit of CRIU. Several use an injector: a helper process that makes system calls
// inside another process with ptrace (engine/inject).
//
// A process that calls Restore should be a child subreaper (prctl PR_SET_CHILD_SUBREAPER), so that the restored root
// becomes its child when CRIU exits.
//
// # Hiding memory from a dump
//
// The time of a full dump and restore grows with the memory. drover therefore has CRIU handle only the state of the
// processes, and transfers the memory itself. It also hides quiet connections ([drover/engine/conns]) and plain
// threads and forks ([drover/engine/tasks]). Every dump hides io_uring ([drover/engine/iouring]).
//
// CRIU finds a process's pages with PAGEMAP_SCAN. drover runs CRIU under a seccomp filter that redirects this call, and
// answers that private anonymous mappings are empty. One answer covers the whole process. drover scans the pages
// itself, ahead of CRIU on another core, and lists them as lazy in CRIU's pagemap images.
//
// Before Linux 6.7 CRIU reads pagemap with pread instead, and drover answers those reads in the same way. That takes an
// answer for each mapping, so those below 128 KiB are left to CRIU. CRIU also walks all mapped address space, also
// where it is only reserved.
//
// If a call looks unusual, the kernel answers it. If a hidden page is outside the mappings that may be omitted, the
// dump fails and the tree resumes.
//
// drover also spares CRIU other slow steps:
//
//   - CRIU starts inside the network namespace, which drover locks in one nftables transaction, unless the tree has
//     nested ones.
//   - CRIU starts inside the UTS and IPC namespaces, whose images drover writes, unless the tree uses System V IPC.
//   - For a process over 16 MiB, drover builds smaps from maps and from flags that BPF reads. It does not before Linux
//     6.1, without BTF, with unknown flags, or in the host's mount namespace.
//   - Since Linux 6.1, drover's namespaces have their own small table of connections, which is quick to scan.
//   - CRIU dumps with SCHED_RR, so that it does not wait for a CPU.
//
// CRIU writes its own code into a process's first executable mapping. If that mapping is shared and read-only, like
// PHP's JIT buffer, drover first adds one page below it. The process keeps that page.
//
// # Trees with seccomp filters
//
// A filtered process may not read or suspend the filters of others, which CRIU must do for containers. CRIU then starts
// unfiltered. After reading the tree's filters it opens seccomp.img, where a file lease holds it until the injector has
// installed the filter.
//
// drover's own io_uring filter needs none of this: it blocks nothing that CRIU uses, and drover writes its image. If a
// tree installs its first filter between the start of CRIU and the freeze, the dump fails and the tree resumes.
//
// # Slower cases
//
// Memory cannot be hidden from CRIU for a process with locked memory (mlock). CRIU then makes a lazy dump, which maps
// every page into pipes:
//
//   - Its time grows with the memory.
//   - It writes 16 bytes per page of reserved address space, or 1.2 GiB for 300 GiB. Otherwise reserved space is free.
//   - It needs two descriptors per 4 MiB, or per 1 MiB without CAP_SYS_RESOURCE. CRIU cannot lock a connection with
//     descriptors above 1023. A move of a tree above about 1.7 GiB in the host's network therefore dumps it in full. A
//     restore point locks no connection, and is dumped in full only beyond the worker's limit of descriptors.
//
// A tree with an x86 shadow stack is always dumped in full. In a full dump, CRIU streams all pages to the worker, which
// sends those that the target lacks. The target restores from complete images. A restore point keeps its usual form,
// and only its pause is longer.
//
// CRIU saves at most 1,024 pipes, unless drover makes room for more (manypipes.go).
//
// Every thousand mappings add some tens of milliseconds in any case.
//
// # Sockets
//
// CRIU gets plain stand-ins for sockets with multipath TCP or kernel TLS (layers.go). drover binds the sockets that need
// another address or an order (bindings.go), gives unix listeners their users back (unixusers.go), and makes the unix
// connections between different users (peerusers.go).
//
// # Repeated dumps
//
// A dump is repeated if a thread is about to handle a fault, such as SIGSEGV, or has just been sent SIGSTOP or SIGCONT
// (faults.go, signals.go). CRIU would lose that signal, and after a fault it would end the process. Once a dump has
// failed on an unaccepted Unix connection, all later dumps of the tree on that host stop the clients first
// (unaccepted.go). A restore point hides such connections from CRIU if they are with another program (backlog.go).
//
// # The restore
//
// Moving a process between cgroups waits for a kernel grace period of 8 to 15 ms. The target therefore starts CRIU in
// the tree's cgroup during the rounds, and moves it out while waiting for the verdict. If this idle CRIU or its keeper
// is killed, the move is aborted.
//
// CRIU writes the pages that its images have before it registers a mapping for the filler. A transparent huge page
// would then put zeros in the place of missing pages. drover gives the images an empty parent, which makes CRIU turn
// huge pages off until the registration. Each process then gets its own setting back. The filled pages are small until
// khugepaged merges them.
//
// # Undoing a dump
//
// A dump locks the tree's connections with an nftables table and leaves its sockets in repair mode. A tree that was
// only thawed could not use them. Normally CRIU or the keeper reverses this, but the worker can do so without either:
//
//  1. Before a dump, the worker notes the image directory as a symbolic link in the keeper's directory.
//  2. CRIU logs the dump's ID there before it touches the tree. The lock is named after that ID.
//  3. [Undo] takes the sockets out of repair mode, removes this dump's locks only, and thaws the cgroup.
//
// A starting worker that finds such a note outside a migration ends the interrupted checkpoint. If its final state was
// already applied, the worker reads that state from the manifest and keeps it. When a stopped tree is dumped again, the
// first lock stays until the second is in force.
//
// Nothing is undone while a live keeper is still dumping. The keeper lets CRIU finish, and undoes the dump itself if
// its worker never learned of the hold.
package criu
