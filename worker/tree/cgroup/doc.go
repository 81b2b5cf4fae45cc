// Package cgroup creates, freezes, kills and removes a tree's cgroup v2 directory.
//
// It needs no controller. A group is a handle on exactly one tree's processes: forking cannot escape it, it freezes or
// kills all of them at once, and it survives drover. The package sets no limits except a temporary Throttle, and
// ignores cgroup v1. Start with Group.
//
// A session journals a Throttle first, so that a restarted worker undoes it. A worker that is killed during a pulse
// leaves the tree frozen until then. Pulsing from the keeper would avoid that, but would give the freezer a second
// owner in the process that must hold the tree.
package cgroup
