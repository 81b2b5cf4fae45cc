// Package execs runs the commands of `drover exec` and the copies of `drover cp` beside a workload's tree.
//
// A command has the tree's namespaces, root and credentials, but never becomes part of it. It has a cgroup of its own,
// and its parent is a reaper: a small process in the tree's pid namespace, which adopts the command's orphans. Without
// that they would become children of the tree's root, and be dumped with it. The reaper also ends the command when the
// worker, the tree or the tree's lease ends, so none of that depends on a worker that may hang.
//
// Start with Set. plan.go reads what a command inherits from the tree, and session.go is the worker's side of one
// command. reaper.go and enter.go are the two processes that it starts.
package execs
