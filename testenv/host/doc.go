// Package host runs several Linux hosts on one machine, for tests and manual use.
//
// A Bed is a set of hosts on one Ethernet segment. A Host has its own mount, pid, uts, ipc, network and cgroup
// namespaces, a writable layer over the shared root file system, and a cgroup v2 subtree. Its pid 1 is a minimal reaper
// or systemd (Options.Systemd). docs/testing.md#test-hosts lists how it differs from a real Debian host. A Link is a
// host's network connection, which can be slowed, cut and healed.
//
// The hosts die with the process that created the bed, however it exits. The next NewBed or Sweep removes the remaining
// cgroups and files. The package never touches the machine's own network, mounts or processes.
//
// A host's pid 1 and the helper that enters a host are this same binary under another name. Importing the package is
// enough to set that up; see reexec.go.
//
// Start with Bed, then Host, then boot.go.
//
// # Link emulation
//
// Slow and lossy links go through a relay in the test process (relay.go), because some kernels lack `tc netem`. The
// relay is used on every kernel, so that results are comparable. An unshaped link is a plain veth.
//
// A link of 1 Gbit/s or more without delay or loss uses the kernel's token bucket filter instead, if the kernel has it.
// At such rates a relay takes a fifth of two cores from the hosts. The benchmark report says how each link was made.
//
// The relay connects two tap devices and applies rate, delay and loss. It takes up to 64 KiB at once, or single frames
// on lossy links and below 200 Mbit/s. Rates include Ethernet overhead, so 1 Gbit/s carries 940 Mbit/s of payload.
//
// It adds about 0.1 ms per crossing and does not emulate jitter, reordering or duplication. Turning shaping on or off
// drops the frames in flight.
//
// # What protects the machine
//
// Hosts run as the machine's root, so they are no sandbox: a test that writes to /proc/sys/vm changes the machine.
//
//   - A host has its own network namespace, so its firewall, links and network sysctls are its own.
//   - Only the network's lines of sysctl.d are applied, and the units that would change the kernel are masked.
//   - Packages are installed with /proc and /sys read-only. Those of layers also get an empty network namespace.
//
// Beds have their own namespaces, network and cgroup. They share the CPUs, the memory and one file system.
package host
