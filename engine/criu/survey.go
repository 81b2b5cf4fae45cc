package criu

import (
	"slices"

	"drover/engine"
	"drover/internal/linux/image"
	"drover/internal/linux/proc"
)

// survey holds the state of a tree's open files that CRIU does not save.
type survey struct {
	options    map[uint64][]image.SocketOption // by the socket's inode
	semaphores map[image.Descriptor]bool
	failed     map[uint64]error // by the socket's inode; CRIU's own sockets come and go
	databases  []database
	unsearched error // why databases is incomplete
	fromMemory int   // a process whose program is a memfd, by its pid in the tree; 0 if there is none
}

// surveyOf reads the survey of a frozen tree while CRIU dumps it.
func (e *Engine) surveyOf(t engine.Tree) survey {
	s := survey{options: map[uint64][]image.SocketOption{}, semaphores: map[image.Descriptor]bool{}, failed: map[uint64]error{}}
	defaults := socketDefaults{t.Pid, map[socketKind][]image.SocketOption{}}
	pids := proc.Tree(t.Pid, t.Cgroup)
	if i := slices.IndexFunc(pids, proc.RunsMemfd); i >= 0 {
		s.fromMemory = proc.InnerPid(pids[i])
	}
	open := openDatabases{}
	for d := range proc.Descriptors(pids...) {
		object := d.Object()
		if object == "" {
			open.note(d)
		}
		if inode, is := proc.SocketInode(object); is {
			if _, seen := s.options[inode]; !seen {
				s.failed[inode] = withCopy(d.Pid, d.FD, func(fd int) (err error) { s.options[inode], err = defaults.changed(fd); return err })
			}
		}
		if object == "anon_inode:[eventfd]" && proc.FDInfo(d.Pid, d.FD).Int("eventfd-semaphore") == 1 { // Linux tells it since 6.5
			s.semaphores[image.Descriptor{Pid: proc.InnerPid(d.Pid), FD: d.FD}] = true
		}
	}
	s.databases, s.unsearched = e.findRecords(t, open)
	return s
}
