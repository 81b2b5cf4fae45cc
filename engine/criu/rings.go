package criu

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/iouring"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// ringsImage lists a tree's io_uring instances, with their memory.
const ringsImage = "drover-rings.img"

// hiddenRings hides a tree's io_uring instances from CRIU, and describes them in its place. See package iouring. The
// interceptor leaves their descriptors and worker threads out of CRIU's listings, and their mappings out of smaps.
//
// All methods work on a nil hiddenRings, which hides nothing.
type hiddenRings struct {
	d       *dump
	holders []int // the processes that had a ring before the freeze

	mu      sync.Mutex
	rings   []iouring.Ring       // of the stopped tree
	tables  map[int]image.Hidden // of the processes whose descriptors CRIU has listed, by pid on this host
	pending map[string][]string  // the names that CRIU has yet to get, by directory
}

// newHiddenRings returns nil if the running tree has no ring.
func (d *dump) newHiddenRings() (*hiddenRings, error) {
	holders := iouring.Holders(proc.Tree(d.tree.Pid, d.tree.Cgroup))
	if len(holders) == 0 {
		return nil, nil
	}
	h := &hiddenRings{d: d, holders: holders, tables: map[int]image.Hidden{}, pending: map[string][]string{}}
	if _, err := h.read(); err != nil && !errors.Is(err, engine.ErrMoment) {
		return nil, err
	}
	return h, nil
}

// read returns the rings, or the dump's error.
func (h *hiddenRings) read() ([]iouring.Ring, error) {
	rings, err := iouring.Read(h.holders)
	obstacle, is := errors.AsType[*iouring.Obstacle](err)
	switch {
	case is && obstacle.Passes:
		return nil, errs.New(errs.Refused, "dump pid %d: %w: %w", h.d.tree.Pid, err, engine.ErrMoment).WithNext("try again when it is less busy, or move it with --mode cold")
	case is:
		return nil, errs.New(errs.Refused, "dump pid %d: %w: %w", h.d.tree.Pid, err, engine.ErrUnsupported).WithNext("move it with --mode cold")
	}
	return rings, errs.WrapAs(errs.Failed, err, "dump pid %d: read its io_uring", h.d.tree.Pid)
}

// idleWithin is how long a dump waits for the running tree to have no request in flight.
const idleWithin = time.Second

// awaitIdle lets the freeze begin between two bursts of requests. A stopped thread's requests do not complete.
func (h *hiddenRings) awaitIdle(ctx context.Context) (err error) {
	if h == nil {
		return nil
	}
	for end := time.Now().Add(idleWithin); ; {
		if _, err = h.read(); !errors.Is(err, engine.ErrMoment) || time.Now().After(end) || !wait.Sleep(ctx, time.Millisecond) {
			return err
		}
	}
}

// readStopped reads the rings of the stopped tree.
func (h *hiddenRings) readStopped() error {
	if h == nil {
		return nil
	}
	rings, err := h.read()
	for i := range rings {
		err = errors.Join(err, rings[i].ReadMemory())
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rings = rings
	return err
}

// checkWorker fails unless CRIU was kept from stopping the worker threads of a process. It would wait for ever for its
// code to run in one.
func (d *dump) checkWorker(pid int) error {
	if d.rings != nil && slices.Contains(d.rings.holders, pid) && d.hidden.late == nil {
		return nil
	}
	return errs.New(errs.Refused, "dump pid %d: process %d has worker threads of an io_uring that it has just made or closed, or the service has a seccomp filter: %w",
		d.tree.Pid, proc.InnerPid(pid), engine.ErrMoment).WithNext("try again, or move it with --mode cold")
}

// holder returns the pid on this host of a process that CRIU knows by that pid, and whether it has rings.
func (h *hiddenRings) holder(seen int) (int, bool) {
	i := slices.IndexFunc(h.holders, func(pid int) bool { return h.seen(pid) == seen })
	if i < 0 {
		return 0, false
	}
	return h.holders[i], true
}

// seen returns the id by which CRIU knows a thread or process.
func (h *hiddenRings) seen(id int) int {
	if h.d.insidePids {
		return proc.InnerPid(id)
	}
	return id
}

// list answers getdents64 for the directory fd or task of a process, as dump.list does.
func (h *hiddenRings) list(seen int, kind string, size int) (entries []byte, ok bool) {
	if h == nil || kind != "fd" && kind != "task" {
		return nil, false
	}
	pid, has := h.holder(seen)
	if !has {
		return nil, false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	directory := proc.Path(pid, kind)
	names, begun := h.pending[directory]
	if !begun && kind == "fd" {
		names = h.shownDescriptors(pid)
	} else if !begun {
		names = h.shownThreads(pid)
	}
	const longest = 32 // of an entry
	n := min(len(names), size/longest)
	for i, name := range names[:n] {
		entries = appendEntry(entries, i, unix.DT_UNKNOWN, name)
	}
	if h.pending[directory] = names[n:]; n == 0 {
		delete(h.pending, directory)
	}
	return entries, true
}

func (h *hiddenRings) shownThreads(pid int) (names []string) {
	tids, _ := proc.Threads(pid) // CRIU notices a process that has ended
	for _, tid := range tids {
		if stat, err := proc.ThreadStat(pid, tid); err == nil && !stat.IOWorker {
			names = append(names, strconv.Itoa(h.seen(tid)))
		}
	}
	return names
}

func (h *hiddenRings) shownDescriptors(pid int) (names []string) {
	table := image.Hidden{Pid: proc.InnerPid(pid)}
	for d := range h.d.files.shown([]int{pid}) {
		if slices.ContainsFunc(h.rings, func(r iouring.Ring) bool { return r.OnHost == pid && r.FD == d.FD }) {
			table.Hidden = append(table.Hidden, d.FD)
		} else {
			table.Shown, names = append(table.Shown, d.FD), append(names, d.Name)
		}
	}
	h.tables[pid] = table
	return names
}

// smaps returns a file with the smaps of a process without the mappings of rings, or nil if it has none.
func (h *hiddenRings) smaps(seen int) (*os.File, error) {
	pid, has := h.holder(seen)
	if !has {
		return nil, nil
	}
	account, err := accountOf(pid)
	if err != nil {
		return nil, err
	}
	file, err := osfile.InMemory("smaps")
	if err != nil {
		return nil, err
	}
	if _, err := file.WriteAt(h.withoutRings(pid, account), 0); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// withoutRings also notes what only smaps tells of their mappings.
func (h *hiddenRings) withoutRings(pid int, account []byte) (shown []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	mappings := map[uint64]*iouring.Mapping{}
	for _, r := range h.rings {
		for i, m := range r.Mappings {
			if r.OnHost == pid {
				mappings[m.Start] = &r.Mappings[i]
			}
		}
	}
	var hidden *iouring.Mapping
	for line := range bytes.Lines(account) {
		if start, _, isFirst := proc.ParseSpan(string(line)); isFirst {
			hidden = mappings[start]
		}
		if hidden == nil {
			shown = append(shown, line...)
		} else if bytes.HasPrefix(line, []byte("VmFlags:")) {
			hidden.DontFork = bytes.Contains(line, []byte(" dc "))
		}
	}
	return shown
}

// describe adds the rings to the images of the finished dump in dir. It comes before hiddenFiles.describe.
func (h *hiddenRings) describe(dir string) error {
	if h == nil {
		return saveList[iouring.Ring](dir, ringsImage, nil)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	var tables []image.Hidden
	for _, t := range h.tables {
		tables = append(tables, t)
	}
	mapped := map[int][]image.Range{}
	for _, r := range h.rings {
		if _, listed := h.tables[r.OnHost]; !listed {
			return fmt.Errorf("CRIU has not listed the descriptors of process %d", r.Pid)
		}
		for _, m := range r.Mappings {
			mapped[r.Pid] = append(mapped[r.Pid], image.Range{Start: m.Start, End: m.End})
		}
	}
	err := errors.Join(image.AddRingPlaceholders(dir, tables, mapped), saveList(dir, ringsImage, h.rings))
	return errs.WrapAs(errs.Failed, err, "note its io_uring")
}
