package criu

import (
	"errors"
	"iter"
	"strconv"
	"sync"
	"sync/atomic"

	"drover/engine"
	"drover/engine/conns"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// hiddenFiles hides a tree's quiet connections and epoll files from CRIU, which learns of descriptors only by listing
// /proc/PID/fd. The interceptor answers that call. See package conns.
type hiddenFiles struct {
	onHost func() map[int]int // as in hiddenMemory
	// choice waits for the result of startHidingFiles. It is nil before, and CRIU is then shown everything.
	choice  atomic.Pointer[func() conns.Choice]
	written func() error // waits until the choice is in the images; set with choice
	listed  map[int]int  // how many descriptors CRIU has got of each listing that it has begun, by pid on this host
}

// newHiddenFiles returns nil if the tree's connections are left to CRIU.
func (d *dump) newHiddenFiles(req engine.DumpRequest) *hiddenFiles {
	o := req.Options
	if !o.CarryConnections || !o.TCPEstablished && !d.open {
		return nil
	}
	if !(conns.Tree{Root: d.tree.Pid, Cgroup: d.tree.Cgroup, HasNetwork: d.network != "" || netnsOf(d.tree.Pid) == "", HidesForks: d.tasks != nil}).Fits() {
		return nil
	}
	if err := conns.Available(); err != nil {
		d.engine.log.Info("CRIU moves all connections, which takes longer", "pid", d.tree.Pid, "reason", err)
		return nil
	}
	return &hiddenFiles{onHost: d.hidden.onHost, listed: map[int]int{}}
}

// startHidingFiles begins to choose the descriptors of the frozen tree, whose connections must be locked. It first
// waits for mayRead. If either fails, CRIU is shown them all. pids and whole are as for conns.Choose, and may be nil. Only
// the first call counts.
func (d *dump) startHidingFiles(mayRead func() error, pids []int, whole map[int]bool) {
	if d.files == nil || d.files.choice.Load() != nil {
		return
	}
	choice := sync.OnceValue(func() conns.Choice {
		if mayRead() != nil {
			return conns.Choice{}
		}
		if pids == nil {
			pids = proc.Below(d.tree.Pid)
		}
		c, err := conns.Choose(pids, whole)
		if err != nil {
			d.engine.log.Warn("CRIU moves all connections, which takes longer", "pid", d.tree.Pid, "error", err)
			return conns.Choice{}
		}
		return c
	})
	d.files.choice.Store(&choice)
	d.files.written = inBackground(func() error {
		if c := choice(); len(c.Hidden) > 0 {
			return image.WriteCarried(osfile.Path(d.s.images, "."), c.Carried)
		}
		return nil
	})
}

// chosen waits until the descriptors are chosen. h may be nil.
func (h *hiddenFiles) chosen() conns.Choice {
	if h == nil || h.choice.Load() == nil {
		return conns.Choice{}
	}
	return (*h.choice.Load())()
}

// wait returns when nothing reads the tree or writes to the images any more. h may be nil.
func (h *hiddenFiles) wait() {
	if h != nil && h.written != nil {
		_ = h.written() // describe reports it
	}
}

// shown yields the descriptors that CRIU sees, like proc.Descriptors. h may be nil.
func (h *hiddenFiles) shown(pids []int) iter.Seq[proc.Descriptor] {
	return func(yield func(proc.Descriptor) bool) {
		for _, pid := range pids {
			all := proc.Descriptors(pid)
			if table, hides := h.chosen().Hidden[pid]; hides {
				all = proc.SomeDescriptors(pid, table.Shown)
			}
			for d := range all {
				if !yield(d) {
					return
				}
			}
		}
	}
}

// list answers getdents64 for the descriptors of a process, as dump.list does. h may be nil.
func (h *hiddenFiles) list(pid, size int) (entries []byte, ok bool) {
	if h == nil || h.choice.Load() == nil {
		return nil, false
	}
	if h.onHost != nil {
		pid = h.onHost()[pid]
	}
	table, hides := h.chosen().Hidden[pid]
	if !hides {
		return nil, false
	}
	const longest, link = 32, 10 // of an entry; DT_LNK
	rest := table.Shown[h.listed[pid]:]
	rest = rest[:min(len(rest), size/longest)]
	for _, fd := range rest {
		entries = appendEntry(entries, fd, link, strconv.Itoa(fd))
	}
	if h.listed[pid] += len(rest); len(rest) == 0 {
		delete(h.listed, pid)
	}
	return entries, true
}

// describe adds the hidden descriptors to the images of the finished dump in dir. h may be nil.
func (h *hiddenFiles) describe(dir string) error {
	c := h.chosen()
	if len(c.Hidden) == 0 {
		return nil
	}
	var tables []image.Hidden
	for _, t := range c.Hidden {
		tables = append(tables, t)
	}
	return errs.WrapAs(errs.Failed, errors.Join(image.AddPlaceholders(dir, tables), h.written()), "note which descriptors were left out")
}
