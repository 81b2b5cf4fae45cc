// Package vm boots small virtual machines with Debian 12's Linux 6.1 and Debian 13's 6.12, the latter also for arm64.
// They have what a development machine may lack: soft-dirty page tracking, all cgroup controllers, AppArmor,
// transparent huge pages for all memory, Debian's sysctls, and modules that load on demand.
//
// A machine runs Debian's cloud kernel under QEMU's software emulation, on a disposable copy of the test hosts' root
// file system. It needs no KVM, and has no network unless it is of a Pair or has a tap. Its pid 1 is the guest program,
// which executes requests from a virtio port. The test bed can run a cluster inside it. The command in machine keeps
// one up, and runs any package's tests in it.
//
// The first boot unpacks QEMU and the kernel from Debian's packages into the test bed's folder.
//
// A machine has one processor and overcommits memory freely. Its clock counts instructions, so timeouts and pauses
// hardly depend on the load outside. Real time passes while it is idle or waits for its disk. Use its timings only to
// compare methods (`make bench-report-vm`). Begin at Start.
//
// The arm64 root file system is that of the test hosts, with the files of each package replaced by arm64's. Building it
// runs no arm64 program and changes no setting of the real machine.
//
// # Tests
//
// Each kernel has one test, whose parts share a cluster. In `make e2e` the seed chooses one part; -parts names
// others.
//
//   - memory: programs that write and remap their memory find no wrong page after a move there and back.
//   - rollback: a redis whose new copy dies goes on at the source, with the same digest; its next move carries its
//     connections.
//   - limits: limits of memory, CPU and pids hold after a move and a restore.
//   - network: connections through the tunnel and a published port survive moves in a cluster network.
//   - local: the watch reports changes and uses of local files, and those go there and back with a service.
//   - sockets: a connection with kernel TLS is refused or reset, and a multipath listener moves.
//   - rings: an idle io_uring goes on counting after moves and a restore point.
//   - failover: after a power cut a redis answers at its address on another host, from its newest point.
//   - unit: Debian's hardened unit of redis keeps its confinement and its limits.
//   - docker: a container keeps its AppArmor profile and its limits.
//
// TestMovesBetweenKernels joins a machine with 6.1 and one with 6.12 by a cable, and moves trees both ways. The machine
// whose clock is ahead is paused until the other has caught up.
//
// TestPodsKeepTheirClassesAndLimits has two nodes of Kubernetes and drover in one machine. The control plane is
// outside, behind a tap. It is too slow for `make e2e`, and runs in `make test-pods`.
//
// # An old kernel's code paths
//
// Without a machine, `make test-core KERNEL=6.1` links the tests on hosts and their programs so that each probe of a
// newer feature fails (internal/linux/oldkernel). With `go test`, DROVER_KERNEL=6.1 does that for the programs. Tests
// of the newer features fail in such runs. They show the fallbacks, not an old kernel's faults.
package vm
