package cgroup

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// OutOfMemory reports whether the kernel has killed a process of the group for lack of memory.
func (g Group) OutOfMemory() bool {
	events, _ := os.ReadFile(filepath.Join(string(g), "memory.events")) // the controller may be off
	_, count, found := strings.Cut(string(events), "\noom_kill ")
	return found && !strings.HasPrefix(count, "0")
}

// MoveAll moves the group's processes into another.
func (g Group) MoveAll(to Group) error {
	pids, err := g.Pids()
	for _, pid := range pids {
		if e := to.Move(pid); e != nil && unix.Kill(pid, 0) == nil {
			err = errors.Join(err, e)
		}
	}
	return err
}
