// Package manager has the types and interfaces by which drover drives container managers, so that a manager still knows a
// container after drover has moved it. Start with Manager and Container.
//
// On the source of a move, the manager is only kept from restarting the container and asked for its Records; drover dumps
// the process tree itself. On the target, the manager creates the container from the Records, and CRIU restores the tree
// below the container's monitor process (conmon, or containerd's shim). That state is an Arrival.
//
// The packages docker, podman and pod/kube implement Manager, and supervisor.ManagerOf finds one by name. This package
// also has what several of them share:
//
//   - check*.go: the checks before a move. check_source.go inspects a running container, and the others whether this host
//     can receive one.
//   - containerd*.go: reading containerd, its shims and runc through /proc and their files, without their APIs. docker
//     and Kubernetes both run containers on it.
//   - shim*.go: getting CRIU started below podman's monitor. Package placeholder does that for the other two.
//
// # Guarding against starts
//
// A container must not be started on this host while it may run on another one. All of it works by files, so it holds
// while drover is down, and can be verified without asking a manager.
//
//   - startguard_policy.go saves the restart policy while that is turned off ("disarmed").
//   - startguard_block.go makes every start fail, by putting a directory where the manager needs a file.
//   - startguard_compose.go renames ("retires") compose files, so that compose cannot create the container again.
//   - startguard_pin.go has the next boot do both, before anything can start the container.
//   - startguard_pin_name.go extends that to a new container of the same name.
//   - startguard_ended.go extends that to the ended containers of a compose project.
//   - startguard_podman_boot.go keeps such a boot from harming podman's other containers.
//   - startguard_verify.go finds out whether somebody has undone any of this.
//
// # Holding health checks back
//
// Each `runc exec` first opens the bundle's log.json for writing. The worker takes a read lease on that file, which the
// kernel grants only while no runc is at work, and which makes the next one wait. It then waits for the processes that
// runc has started. The lease ends with the worker. It gives way to `runc kill`, update and delete, because dockerd locks
// the container during those. On the target, drover's runtime delays each exec until the tree runs.
package manager
