// Package host runs several Linux hosts on one machine, for tests and manual use.
//
// A Bed is a set of hosts on one Ethernet segment. A Host has its own mount, pid, uts, ipc, network and cgroup
// namespaces, a writable layer over the shared root file system, and a cgroup v2 subtree. Its pid 1 is a minimal reaper
// or systemd (Options.Systemd). docs/testing.md lists how it differs from a real Debian host. A Link is a
// host's network connection, which can be slowed, cut and healed.
//
// The hosts die with the process that created the bed, however it exits. The next NewBed or Sweep removes the remaining
// cgroups and files. The package never touches the machine's own network, mounts or processes.
//
// A host's pid 1 and the helper that enters a host are this same binary under another name. Importing the package is
// enough to set that up; see reexec.go.
//
// Start with Bed, then Host, then boot.go.
package host
