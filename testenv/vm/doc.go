// Package vm boots small virtual machines with soft-dirty page tracking, which CRIU's pre-dump needs and a development
// machine may lack.
//
// A machine runs Debian's cloud kernel under QEMU's software emulation, on a disposable copy of the test hosts' root
// file system. It needs no KVM and has no network. Its pid 1 is the guest program, which executes requests from a
// virtio port. The test bed can run a cluster inside it.
//
// Emulation is about ten times slower, so use its timings only to compare methods (BenchmarkCompareEmulated, `make
// bench-report-vm`). Start with Boot.
package vm
