// Package mqueue lists, copies and makes POSIX message queues (mq_overview(7)).
//
// The kernel shows no message without taking it. So the injector, which outlives the worker and the keeper, takes a
// POSIX queue's messages from the frozen tree and puts them back at once.
package mqueue

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/linux/thread"
)

// Magic is the type that statfs(2) reports for the mqueue file system. Linux defines it in ipc/mqueue.c.
const Magic = 0x19800202

// Namespace gives access to the queues of an IPC namespace.
type Namespace struct {
	mount  *os.File // a detached mount; nil if the kernel has no message queues
	device uint64
}

// Of opens the IPC namespace of a process.
func Of(pid int) (*Namespace, error) {
	ns, err := os.Open(proc.Path(pid, "ns/ipc"))
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	n := &Namespace{}
	err = thread.Doomed(func() error { return unix.Setns(int(ns.Fd()), unix.CLONE_NEWIPC) }, n.open)
	if err != nil && !errors.Is(err, unix.ENODEV) {
		n.Close()
		return nil, fmt.Errorf("list the POSIX message queues of pid %d: %w", pid, err)
	}
	return n, nil
}

// open mounts the queues of the calling thread's namespace.
func (n *Namespace) open() error {
	fs, err := unix.Fsopen("mqueue", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(fs)
	if err := unix.FsconfigCreate(fs); err != nil {
		return err
	}
	fd, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, 0)
	if err != nil {
		return err
	}
	n.mount = os.NewFile(uintptr(fd), "mqueue")
	var st unix.Stat_t
	err = unix.Fstat(fd, &st)
	n.device = st.Dev
	return err
}

// Close releases the namespace's mount. It may be called more than once.
func (n *Namespace) Close() error { return n.mount.Close() }

// Paths returns a path for each queue that has a name, which is the path's last element. They work until Close.
func (n *Namespace) Paths() (paths []string, err error) {
	if n.mount == nil {
		return nil, nil
	}
	entries, err := os.ReadDir(osfile.Path(n.mount, "."))
	for _, e := range entries {
		paths = append(paths, osfile.Path(n.mount, e.Name()))
	}
	return paths, err
}

// Has reports whether a path leads to one of the namespace's queues, which may have lost its name.
func (n *Namespace) Has(path string) bool {
	var st unix.Stat_t
	return n.mount != nil && unix.Stat(path, &st) == nil && st.Dev == n.device
}

// MountPoints returns where a process sees the namespace's queues as files.
func (n *Namespace) MountPoints(pid int) (points []string, err error) {
	table, err := os.Open(proc.Path(pid, "mountinfo"))
	if err != nil {
		return nil, err
	}
	defer table.Close()
	all, err := mountinfo.GetMountsFromReader(table, mountinfo.FSTypeFilter("mqueue"))
	for _, m := range all {
		if unix.Mkdev(uint32(m.Major), uint32(m.Minor)) == n.device {
			points = append(points, m.Mountpoint)
		}
	}
	return points, err
}

// IsQueue reports whether a descriptor refers to a message queue, in any namespace. It skips statfs(2) if the
// descriptor's path cannot be a queue's.
func IsQueue(d proc.Descriptor) bool {
	target := d.Target()
	if strings.LastIndexByte(target, '/') != 0 && !strings.Contains(target, "/mqueue/") || strings.HasPrefix(target, "/memfd:") {
		return false
	}
	var fs unix.Statfs_t
	return unix.Statfs(d.Path(), &fs) == nil && fs.Type == Magic
}

// Notifies reports whether a process has asked to be told of the next message in a queue (mq_notify(3)).
func Notifies(path string) bool {
	status, _ := os.ReadFile(path) // a queue that is gone notifies nobody
	_, pid, found := strings.Cut(string(status), "NOTIFY_PID:")
	return found && strings.TrimSpace(pid) != "0"
}
