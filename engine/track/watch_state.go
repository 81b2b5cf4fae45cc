package track

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/iouring"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
)

// errOtherMemory means that a process has called execve(2) since it was attached.
var errOtherMemory = errors.New("it has replaced its address space with execve")

// watchState is what every watcher knows of its process.
type watchState struct {
	process *process
	space   image.Space
	unsettled
	// present holds the sorted, populated ranges that unchanged found in watched mappings.
	present []span
	listed  bool      // present covers all readable anonymous mappings
	frozen  []mapping // the mappings that unchanged has read; nil if it could not
}

// unsettled lists the pages that the next round emits even if the kernel reports no write.
type unsettled struct {
	owed map[uint64]bool // pages that were protected but could not be read
	// recent holds the sorted ranges that the last round found. A writer that pinned a page before it was protected (a
	// device, process_vm_writev) can still write unnoticed, so each range is emitted once more.
	recent []span
}

func newWatchState(pid int) watchState {
	return watchState{space: image.Space{Kind: image.Process, ID: uint64(proc.InnerPid(pid))}}
}

func (w *watchState) state() *watchState { return w }

// beginRound points r at the process, and returns what the last round has left. The caller adds the pages that it finds
// to r and to recent.
func (w *watchState) beginRound(r *reader, st *RoundStats) (before unsettled) {
	before, w.unsettled = w.unsettled, unsettled{owed: map[uint64]bool{}}
	r.begin(w.process, w.space, &st.Emitted)
	r.lost = func(addr uint64) {
		if w.process.has(addr) { // otherwise it was unmapped, and a new page there will count as written
			w.owed[addr] = true
		}
	}
	return before
}

// endRound emits what the last round has left, unless this one has found it again.
func (w *watchState) endRound(before unsettled, r *reader, st *RoundStats) error {
	var left []span // pages that could not be read last time
	for addr := range before.owed {
		left = append(left, span{addr, addr + image.PageSize})
	}
	left = subtract(mergeSpans(left), w.recent)
	if err := r.addAll(left); err != nil {
		return err
	}
	if err := r.flush(); err != nil {
		return err
	}
	r.emitted = &st.Again
	if err := r.addAll(subtract(subtract(before.recent, w.recent), left)); err != nil {
		return err
	}
	if err := checkUnpinned(w.process.pid); err != nil {
		return err
	}
	st.Scanned += w.process.pages()
	return r.flush()
}

// unsure returns the pages that could not be read, and those emitted only once (see recent).
func (w *unsettled) unsure() []span {
	all := slices.Clone(w.recent)
	for addr := range w.owed {
		all = append(all, span{addr, addr + image.PageSize})
	}
	return all
}

// The kernel and devices write to pinned pages past the page tables, at any time after a page was protected.
var (
	errDirect = errors.New("it has a file open for direct I/O (O_DIRECT): DMA writes to its memory cannot be tracked")
	errFUSE   = errors.New("it has a file open on FUSE, which may do direct I/O: such writes to its memory cannot be tracked")
	errPinned = errors.New("it may have pinned memory, for io_uring or a device: writes to that cannot be tracked")
)

// checkUnpinned returns an error if a process may keep pages pinned from one round to the next.
func checkUnpinned(pid int) error {
	if proc.Status(pid).Int("VmPin") > 0 {
		return errPinned
	}
	fuse := sync.OnceValue(func() []int { return fuseMounts(pid) })
	for d := range bpf.NotConnections(pid) {
		to := d.Target()
		if to == iouring.Name && iouring.MayPin(pid) { // VmPin can omit the buffers of a process with CAP_IPC_LOCK
			return errPinned
		}
		if !strings.HasPrefix(to, "/") {
			continue
		}
		info := proc.FDInfo(pid, d.FD)
		if info.OpenFlags()&unix.O_DIRECT != 0 {
			return errDirect
		}
		if slices.Contains(fuse(), info.Int("mnt_id")) {
			return errFUSE
		}
	}
	return nil
}

// fuseMounts returns the ids of a process's mounts whose server can choose direct I/O without the program asking for it.
// It does not call statfs(2), which would wait for that server.
func fuseMounts(pid int) (ids []int) {
	text, _ := os.ReadFile(proc.Path(pid, "mountinfo")) // a process that has ended has no files
	table, _ := mountinfo.GetMountsFromReader(bytes.NewReader(text), nil)
	for _, m := range table {
		if kind, _, _ := strings.Cut(m.FSType, "."); kind == "fuse" || kind == "fuseblk" || kind == "virtiofs" {
			ids = append(ids, m.ID)
		}
	}
	return ids
}
