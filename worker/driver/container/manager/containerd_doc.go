package manager

// The code in containerd*.go inspects containerd, its shims and runc through /proc and their files, without calling their APIs.
// Packages docker and kube use it, because both managers run their containers on containerd.
//
// # Holding health checks back
//
// Each `runc exec` first opens the bundle's log.json for writing. The worker takes a read lease on that file, which the
// kernel grants only while no runc is at work, and which makes the next one wait. It then waits for the processes that
// runc has started. The lease ends with the worker. It gives way to `runc kill`, update and delete, because dockerd
// locks the container during those. On the target, drover's runtime delays each exec until the tree runs.
