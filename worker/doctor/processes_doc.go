package doctor

// The code in processes*.go checks a tree's processes. On the source that covers namespaces, sessions and thread states that
// CRIU cannot dump (source.go). On the target it covers pids, users and cgroup limits (target.go). Start with
// source.go.
