// Package pidns gives an adopted tree a pid namespace when its pids are taken, and keeps its pid files true.
//
// The namespace's first process is `drover keeper init`. It is not part of the tree, and ends when it is alone. It is
// also in the tree's mount namespace, where it mounts a /proc that fits. The tree's root is not its child, so that a
// service manager can be the parent.
//
// Inside, the tree has the pids that it always had. Everybody outside sees others, and the number in a pid file would
// lead them to an unrelated process. So those files get the host's pids.
package pidns
