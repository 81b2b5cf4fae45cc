package servers

// The code in connects*.go sees which local servers the processes of some cgroups connect to, and refuses chosen connections. Local
// are TCP ports on loopback, and Unix sockets of the types stream and seqpacket.
//
// BPF programs at the root cgroup run in each connect(2), and in no other call. They know a cgroup by its depth and name.
// So they also cover one that does not exist yet, and one that systemd makes anew at each restart, in which a program
// connects before any process could attach to it. They stay attached when the process that has loaded them ends, and the
// next openConnectWatch replaces them.
//
// Cgroups have a hook for Unix sockets only from Linux 6.7. On older kernels a kprobe sees those connections while the
// Watch is open, but cannot refuse them.
