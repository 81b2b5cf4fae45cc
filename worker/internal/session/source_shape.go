package session

import (
	"drover/internal/linux/proc"
	"drover/worker/internal/host/pace"
	"drover/worker/internal/session/cutover"
)

// shape counts the tree's threads and descriptors. A closing round has no time for that, and keeps the last count.
func (s *source) shape() (shape cutover.Shape) {
	if n := len(s.rounds); n >= 1 && s.priority == pace.Closing {
		return s.rounds[n-1].Shape
	}
	pids := proc.Tree(s.tree.Tree().Pid, s.tree.Tree().Cgroup)
	for _, pid := range pids {
		shape.Threads += max(0, proc.Status(pid).Int("Threads")-1)
	}
	sockets := map[uint64]bool{}
	for d := range proc.Descriptors(pids...) {
		shape.Descriptors++
		if inode, is := proc.SocketInode(d.Object()); is {
			sockets[inode] = true
		}
	}
	shape.Sockets = len(sockets)
	return shape
}
