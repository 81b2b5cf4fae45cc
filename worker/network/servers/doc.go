// Package servers records which servers of its own host each workload connects to, on loopback or at a Unix socket. The
// doctor keeps such a client and its server together. If they are parted all the same, the client's connections there are
// refused: another server at the same place would take its writes.
//
// The list of a workload is stored beside its record, and goes with it in moves, checkpoints and restore points. Start
// with Book.Check; decide.go says what is refused, and listeners.go who is at the other end.
//
// # Seeing connections
//
// The files connects*.go see which local servers the processes of some cgroups connect to, and refuse chosen connections.
// Local are TCP ports on loopback, and Unix sockets of the types stream and seqpacket.
//
// BPF programs at the root cgroup run in each connect(2), and in no other call. They know a cgroup by its depth and name.
// So they also cover one that does not exist yet, and one that systemd makes anew at each restart, in which a program
// connects before any process could attach to it. They stay attached when the process that has loaded them ends, and the
// next openConnectWatch replaces them.
//
// Cgroups have a hook for Unix sockets only from Linux 6.7. On older kernels a kprobe sees those connections while the
// watch is open, but cannot refuse them.
//
// # Workloads that depend on each other
//
// The files peers*.go find out which workloads of a host depend on each other: those that talk over loopback or a bridge
// of containers, and those that use an address which moves with another. They look at TCP sockets, at the endpoints that
// their settings name, and at the connections that were recorded. Start with Finder.
package servers
