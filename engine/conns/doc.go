// Package conns moves quiet TCP connections and epoll files beside CRIU.
//
// CRIU dumps and restores each socket by itself, in about 0.2 ms, and its check of an epoll file's entries is
// quadratic. So drover hides these descriptors from CRIU, and carries them itself. `drover show` says how many
// connections a move has carried.
//
// `move_connections: criu` in a worker's configuration leaves everything to CRIU, in its restore points and in all
// moves from or to that host.
//
// Start with [Choose] on the source, and with [Stash] on the target.
//
// # What is carried
//
// A socket is carried only if all of this holds at the freeze:
//
//   - It is an established TCP connection over IPv4 or IPv6, in the tree's network namespace, not shut down and without
//     an error.
//   - Its queues are empty: nothing is unread, unsent, unacknowledged, urgent or out of order.
//   - The open file is in one descriptor, and nowhere else. It has no lock, owner or signal, and no flag but
//     O_NONBLOCK.
//   - It has no filter, bound link, IP option, TLS, MPTCP, MD5 or AO key, IPsec policy, sockmap or microsecond
//     timestamps.
//   - At most two epoll entries watch it, all in epoll files that are carried.
//   - Its process has at least 8 such connections, a table of descriptors of its own, and 16 to spare below its limit.
//   - The tree has at least 64, and 32 tasks to spare below its pids.max. It is in its host's network or in one that
//     drover provides, without tun devices.
//
// An epoll file is carried if it has one descriptor, in such a process, and each entry watches the file that the
// process has under that number. It may also watch what CRIU restores, and other epoll files.
//
// A plain fork ([drover/engine/tasks]) needs neither the 8 connections nor the 64. Everything else stays with
// CRIU. So does everything in these cases:
//
//   - The source lacks Linux 6.1 with BTF, may not load BPF programs, or has SELinux.
//   - The dump is not lazy ([drover/engine/criu]), as for a checkpoint.
//
// # Options
//
// A carried socket keeps its owner, and the options that it would keep with CRIU: engine/sockopt lists them. Others are lost
// either way, such as TCP_WINDOW_CLAMP.
//
// The reader does not decode the kernel's fields for options. It groups the sockets whose fields are equal, and calls
// getsockopt on one of each group. Before its first use, it gives each option several values on new sockets. If two
// values leave the same fields, the kernel keeps that option elsewhere, and nothing is carried on that host.
//
// # A move
//
//  1. Between rounds, at most once a second, the source lists the quiet connections (Lister), without those that have
//     sent since the last list. The target builds them in repair mode.
//  2. In the freeze, the source locks and reads them, and answers CRIU's listing of /proc/PID/fd without them.
//  3. The source adds drover-carried.img to the images, and a placeholder for each hidden descriptor. The target closes
//     the copies that are not listed, and rebuilds the changed ones while CRIU restores.
//  4. In the hold, the target replaces the placeholders, and fills the epoll files.
//  5. On COMMIT it ends repair mode, and turns keep-alive on (Release).
//  6. On confirmation, the source puts the originals into repair mode, so that their end sends nothing (Silence). It
//     destroys those that a killed process has left.
//
// Reading changes nothing. A BPF iterator copies fields of the kernel's structs (internal/linux/bpf). Until the
// move is confirmed, no original is closed or put into repair mode, so a crash leaves nothing to undo.
//
// No segment leaves after the read. A network namespace of the tree's own is locked as a whole. In the host's, drover
// locks all connections of the tree, in a table with the name of CRIU's. It does that for every tree with 200
// descriptors, because CRIU's own lock is slow, and aborts CRIU at about 1,000 connections.
//
// A copy is kept only if nothing differs: sequence numbers, windows, buffer sizes, options, the number of segments
// sent, and the defaults of new sockets on the target. In its host's network, only connections at the workload's
// address are built ahead. The others may yet be relayed or reset.
//
// An injector keeps the copies. It runs in the tree's cgroup, to which the sockets then belong. If it dies before the
// restore, another builds all copies in the pause. Connections beyond its limit of open files, less 1,024, are built in
// the pause too.
//
// The placeholders keep CRIU's restorer from using a hidden number for a file of its own. A release that does not know
// them fails the restore. The dump fails unless CRIU has written exactly the descriptors that it was shown.
//
// The installation runs in each restored process, because an epoll entry belongs to a descriptor's number. The injector
// maps a loop there that makes whole lists of system calls, and removes it afterwards. The process receives the sockets
// under any free numbers, and moves each to its own. A plain fork takes its own while it is cloned.
//
// # Restore points
//
// A point hides the same descriptors. When the tree runs again, the worker writes what CRIU would have written for them
// (image.ExpandCarried). So a point has no format of its own, and its restore takes as long as CRIU needs.
//
// # What still grows with the connections
//
//   - Each adds some microseconds to the pause, and more if it has changed since the last list.
//   - A connection with data in a queue goes through CRIU. With a round trip of 50 ms, those are the connections that
//     were answered in the last 50 to 90 ms.
//   - A host that tracks connections gets an entry for each, if the tree is in its network or behind a published port.
//
// # Tests
//
//   - `go test ./engine/conns`: each unusual socket stays with CRIU; each option is noticed; only changed
//     copies are rebuilt.
//   - `go test ./testenv/e2e/programs -run CarriedDescriptors`: every option, flag, epoll entry and number equals the
//     source's, and CRIU's result.
//   - `go test ./testenv/engine -run ExpandedImages`: a point's images equal CRIU's.
//   - `make soak JOB=crowds`: 56 moves with churn and full queues lose no connection.
//
// The tree of the kill points ([drover/testenv/e2e/moves]) has enough idle connections to carry them, and so has the
// redis in the virtual machines ([drover/testenv/vm]).
package conns
