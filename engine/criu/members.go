package criu

import (
	"fmt"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// members finds the live processes and open files that correspond to the ids in the images. The tree must not run.
type members struct {
	pids  map[int]int // on this host, by the pid in the tree's namespace
	files map[uint64]image.Descriptor
}

// pidsOf maps the pids of images to those of this host. A launcher may share the tree's cgroup, so it follows the root.
func pidsOf(root int) map[int]int { return proc.ByInnerPid(root) }

func membersOf(root int, images string) (members, error) {
	files, err := image.Descriptors(images)
	return members{pidsOf(root), files}, err
}

// with calls f with a copy of a descriptor of the open file, unless no process has one. The copy shares the file's
// state, and closing it releases none of the tree's locks.
func (m members) with(id uint64, f func(fd int) error) error {
	d, ok := m.files[id]
	if !ok {
		return nil
	}
	if err := withCopy(m.pids[d.Pid], d.FD, f); err != nil {
		return fmt.Errorf("descriptor %d of process %d: %w", d.FD, d.Pid, err)
	}
	return nil
}

func withCopy(pid, number int, f func(fd int) error) error {
	fd, err := osfile.DuplicateFrom(pid, number)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return f(fd)
}
