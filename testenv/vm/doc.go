// Package vm boots small virtual machines with the kernels of Debian 12 and 13, the latter also for arm64. They have
// what a development machine may lack: soft-dirty page tracking, AppArmor, and transparent huge pages for all memory.
//
// A machine runs Debian's cloud kernel under QEMU's software emulation, on a disposable copy of the test hosts' root
// file system. It needs no KVM, and has no network unless it is of a Pair or has a tap. Its pid 1 is the guest program,
// which executes requests from a virtio port. The test bed can run a cluster inside it. The command in machine keeps one up.
//
// The first boot unpacks QEMU and the kernel from Debian's packages into the test bed's folder.
//
// The clock counts instructions, so no timeout depends on the load outside. Use its timings only to compare methods
// (`make bench-report-vm`). Begin at Start.
package vm
