// Package pids checks that the pids of a tree without a pid namespace are free on a host, and keeps new processes from
// taking them.
//
// # Pids that are taken
//
// The files namespace*.go give an adopted tree a pid namespace when its pids are taken on the host, and keep its pid
// files correct.
//
// The namespace's first process is `drover keeper init`. It is not part of the tree, and exits when no other process is
// left. It is also in the tree's mount namespace, where it mounts the /proc of the new pid namespace. The tree's root is
// not its child, so that a service manager can be the parent.
//
// Inside, the tree has the pids that it always had. Programs outside see different pids, and the number in a pid file
// would lead them to an unrelated process. So pid files are rewritten with the host's pids.
package pids
