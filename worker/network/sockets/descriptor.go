package sockets

import (
	"fmt"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// Descriptor identifies a descriptor of a tree by the pid inside its namespace and its number, which both survive a
// restore.
type Descriptor struct {
	Pid int `json:"pid"` // in the tree's pid namespace
	FD  int `json:"fd"`
}

// DescriptorOf names descriptor fd of the process that this host knows as pid.
func DescriptorOf(pid, fd int) Descriptor { return Descriptor{inside(pid), fd} }

// inside returns a process's pid in its own namespace, or 0 if it has ended.
func inside(pid int) int {
	return proc.Status(pid).Last("NSpid")
}

// Tree finds the descriptors of a tree.
type Tree struct{ pids map[int]int }

// NewTree returns the Tree of the processes in a cgroup. CRIU may be among them, and may have the same number on the host
// as one of them has inside, so a process in a pid namespace of its own wins.
func NewTree(pids []int) Tree {
	t := Tree{map[int]int{}}
	for _, pid := range pids {
		if inner := inside(pid); inner != pid || t.pids[inner] == 0 {
			t.pids[inner] = pid
		}
	}
	return t
}

// With calls f with a duplicate of a descriptor, and with its process's pid on this host.
func (t Tree) With(d Descriptor, f func(fd, pid int) error) error {
	pid := t.pids[d.Pid]
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return fmt.Errorf("find the process: %w", err)
	}
	defer unix.Close(process)
	fd, err := unix.PidfdGetfd(process, d.FD, 0)
	if err != nil {
		return fmt.Errorf("find the descriptor: %w", err)
	}
	defer unix.Close(fd)
	return f(fd, pid)
}
