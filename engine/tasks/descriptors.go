package tasks

import (
	"bytes"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
)

// table describes the descriptors of a parent.
type table struct {
	lowest map[uint64]int  // the lowest descriptor of each open file
	pidfds map[uint64]bool // has the struct pid of each pidfd, among other addresses
}

func (k *kernel) readTable(pid int) (table, error) {
	t := table{map[uint64]int{}, map[uint64]bool{}}
	err := k.files.Each(pid, func(r bpf.Record) {
		if _, has := t.lowest[r.Root()]; !has {
			t.lowest[r.Root()] = r.FD()
		}
		if k.file.mode.Of(r)&unix.S_IFMT != unix.S_IFSOCK { // of which there may be thousands
			for _, task := range k.file.task {
				t.pidfds[task.Of(r)] = true
			}
		}
	})
	return t, err
}

func (k *kernel) signalsOf(r bpf.Record) uint64 {
	return ^k.file.signals.Of(r) &^ (1<<(unix.SIGKILL-1) | 1<<(unix.SIGSTOP-1))
}

// plainDescriptors describes the descriptors of a fork. carried lists its own sockets and epoll files, which package conns
// must take for it to be plain.
func (c *chooser) plainDescriptors(pid int, parent map[uint64]int) (all []image.ForkDescriptor, carried []int, why cause) {
	f := c.file
	err := c.files.Each(pid, func(r bpf.Record) {
		d := image.ForkDescriptor{FD: r.FD(), CloseOnExec: r.CloseOnExec(), Parent: -1}
		theirs, inherited := parent[r.Root()]
		switch {
		case why != "":
			return
		case f.locks.Of(r) != 0 && hasLock(pid, d.FD):
			why = holdsLock
		case inherited:
			d.Parent = theirs
		case f.mode.Of(r)&unix.S_IFMT == unix.S_IFSOCK || f.operations.Of(r) == c.epoll:
			carried = append(carried, d.FD)
		case f.references.Of(r) != c.oneReference || !allZero(f.owner, r) || f.flags.Of(r)&(unix.O_PATH|unix.O_ASYNC) != 0:
			why = otherDescriptor
		case f.operations.Of(r) == c.signalfd:
			d.Signalfd = &image.Signalfd{Flags: f.flags.Of(r), Signals: c.signalsOf(r)}
		default:
			if d.File = c.ownFile(pid, r); d.File == nil {
				why = otherDescriptor
			}
		}
		all = append(all, d)
	})
	if err != nil {
		why = otherState
	}
	return all, carried, why
}

// ownFile returns nil unless a descriptor has a regular file.
func (c *chooser) ownFile(pid int, r bpf.Record) *image.RegularFile {
	f := c.file
	if f.mode.Of(r)&unix.S_IFMT != unix.S_IFREG {
		return nil
	}
	named := c.names.find(pid, path{f.mount.Of(r), f.name.Of(r)}, proc.Path(pid, "fd/"+strconv.Itoa(r.FD())))
	if named == nil || f.flags.Of(r)&unix.O_TMPFILE == unix.O_TMPFILE {
		return nil
	}
	file := *named
	file.Flags, file.Position = f.flags.Of(r)&^unix.O_CLOEXEC, f.position.Of(r)
	if file.Flags&(unix.O_ACCMODE|unix.O_APPEND) == unix.O_WRONLY|unix.O_APPEND { // a log may grow, as for CRIU
		file.Size = -1
	}
	return &file
}

func hasLock(pid, fd int) bool {
	for line := range proc.FDInfoLines(pid, fd) {
		if bytes.HasPrefix(line, []byte("lock:")) {
			return true
		}
	}
	return false
}
