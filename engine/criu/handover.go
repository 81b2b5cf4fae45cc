package criu

import (
	"fmt"
	"os"
	"sync"

	"drover/engine"
	"drover/engine/calls"
	"drover/internal/linux/freezer"
	"drover/internal/linux/proc"
)

// handover passes a dumped tree from CRIU to an injector. CRIU leaves the system calls that it has interrupted in a wrong
// state (see package calls), which only a tracer can put right. So the tree's cgroup is frozen whenever CRIU lets it go.
type handover struct {
	*calls.Freeze
	tree engine.Tree

	mu     sync.Mutex              // an interceptor calls hold
	wanted bool                    // CRIU may have stopped the tree, and an injector is to let it go
	held   bool                    // hold has frozen the cgroup
	detach func()                  // ends the tracing of the tasks that are hidden from CRIU; nil if there are none
	owed   map[int]calls.Registers // what CRIU has lost of the threads' registers
	// Both are set by note. The first waits until the kernel was asked, the second until the answer is in the images.
	asked func() calls.Waits
	noted func() ([]stoppedThread, error)
}

func (e *Engine) newHandover(t engine.Tree) *handover {
	return &handover{Freeze: e.resumer.Watching(), tree: t}
}

// begin is called just before the tree is stopped.
func (h *handover) begin() {
	h.Begin()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wanted = h.Injector() != nil && h.tree.Cgroup != ""
}

// note starts to record in the images the system calls in which the stopped tree's threads are waiting.
func (h *handover) note(images *os.File, hidden *hiddenTasks) {
	h.mu.Lock()
	defer h.mu.Unlock()
	asked := sync.OnceValue(h.Waits)
	h.asked, h.noted = asked, sync.OnceValues(func() ([]stoppedThread, error) {
		waits := asked()
		threads := hidden.threads(h.tree.Pid)
		return threads, withPath(images, func(dir string) error { return writeWaits(dir, h.tree.Pid, threads, waits) })
	})
	go h.noted() //nolint:errcheck // the end of the dump gets the result
}

// awaitWaits blocks until note has read the waits from the kernel. CRIU must not return from its injected code before
// then, because that resets the restart block of a process's first thread, which holds the remaining timeout.
func (h *handover) awaitWaits() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.asked != nil {
		h.asked()
	}
}

// Close implements io.Closer.
func (h *handover) Close() error {
	if h.noted != nil {
		_, _ = h.noted() // nobody uses the injector or the images afterwards
	}
	if h.detach != nil {
		h.detach()
	}
	return h.Freeze.Close()
}

// detachWith sets what lets the tasks go that CRIU does not trace.
func (h *handover) detachWith(detach func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.detach = detach
}

// owe sets the registers that thaw must put back.
func (h *handover) owe(registers map[int]calls.Registers) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.owed = registers
}

// hold freezes the tree, which CRIU has stopped and is about to let go. Call it only while CRIU waits.
func (h *handover) hold() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.wanted || h.held {
		return nil
	}
	h.held = true
	return setFrozen(h.tree.Cgroup, true)
}

func (h *handover) holds() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.held
}

// thaw resumes the tree after CRIU has detached from it, and ends the handover.
func (h *handover) thaw() error {
	if h.awaitWaits(); h.detach != nil {
		h.detach()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	defer h.Close()
	r := calls.Resumption{Cgroup: h.tree.Cgroup, Registers: h.owed}
	if h.wanted {
		h.wanted, r.Pids = false, proc.Tree(h.tree.Pid, h.tree.Cgroup)
	}
	if err := h.Thaw(r); err != nil {
		return fmt.Errorf("thaw cgroup: %w", err)
	}
	return nil
}

// skip leaves the injector out, because the tree is being killed.
func (h *handover) skip() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wanted = false
}

// interceptDetach makes an interceptor hold the tree when CRIU detaches from it. A CRIU that fails does so without notice.
func (d *dump) interceptDetach(s *interceptor) {
	if d.engine.resumer == nil || d.tree.Cgroup == "" {
		return
	}
	if s.root = d.tree.Pid; d.insidePids {
		s.root = proc.InnerPid(d.tree.Pid)
	}
	s.scans = d.handover.awaitWaits               // CRIU scans a process's pages while its code runs there
	s.detaches = func() { _ = d.handover.hold() } // the tree runs on at any rate
}

// Undo resumes a tree after an abandoned dump: CRIU and its caller died at any point, or CRIU rolled back only its own
// part. It lets the system calls go on that the dump has interrupted. images is the dump's directory. Undo is idempotent.
func (e *Engine) Undo(t engine.Tree, images string) error {
	return undo(t, images, func() error {
		if !freezer.Frozen(t.Cgroup) {
			return setFrozen(t.Cgroup, false)
		}
		freeze := e.resumer.Late()
		defer freeze.Close()
		r := calls.Resumption{Cgroup: t.Cgroup, Pids: proc.Tree(t.Pid, t.Cgroup)}
		threads := stoppedThreads(r.Pids)
		r.Waits, _ = readWaits(images, t.Pid, threads)                    // the dump may not have come so far
		registers, _ := loadList[threadRegisters](images, registersImage) // nor so far
		r.Registers = registersOf(registers, threads)
		return freeze.Thaw(r)
	})
}
