// Package restart decides what a host does when the process tree of a workload ends: why it has ended, whether another
// tree follows, and who starts that one.
//
// A workload is either a command, which drover starts again by its restart policy, or a service, which a service manager
// (systemd, docker or podman) starts. The danger is a second copy: a host must not start a workload that has moved away
// or may have been recovered elsewhere. So drover disarms a service, which keeps its manager from starting it, or pins
// it, which keeps only the next boot from starting it.
//
// The package is pure: it reads no clock, file or process. The worker and the simulator gather facts, call [Next] and
// act on the result. Start with [State] and [Next].
package restart
