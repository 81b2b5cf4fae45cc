package criu

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/linux/sysv"
)

// proxies lets CRIU dump the System V segments that a tree has in its host's IPC namespace, and no other program's.
//
// CRIU dumps segments only with a whole namespace other than its own. So it starts in a new one, and a seccomp filter keeps
// it there when it tries to enter the tree's. That namespace gets a proxy for each of the frozen tree's segments, with the
// same id and content.
type proxies struct {
	tree engine.Tree
	also []int // see engine.Options.Segments
	// late says that CRIU gets the filter only when it has read those of the tree; see lateInterceptor.
	late bool
	ns   *os.File

	made  []sysv.Segment
	empty []int // the proxies without content, because that is to be hidden from CRIU
}

// newProxies returns nil if the dump needs none.
func newProxies(req engine.DumpRequest) *proxies {
	if len(req.Options.Segments) == 0 || !sharesIPC(req.Tree.Pid) {
		return nil
	}
	p := &proxies{tree: req.Tree, late: mostFilters(req.Tree) > 0}
	for _, s := range req.Options.Segments {
		p.also = append(p.also, s.ID)
	}
	return p
}

// sharesIPC reports whether a process is in this one's IPC namespace.
func sharesIPC(pid int) bool { return proc.Namespace(pid, "ipc") == proc.Namespace(os.Getpid(), "ipc") }

// ownIPC returns CLONE_NEWIPC unless a process shares this one's IPC namespace, and else 0.
func ownIPC(pid int) int {
	if sharesIPC(pid) {
		return 0
	}
	return unix.CLONE_NEWIPC
}

// leaveIPC gives the calling thread a new IPC namespace.
func leaveIPC() error {
	if err := unix.Unshare(unix.CLONE_NEWIPC); err != nil {
		return fmt.Errorf("make an IPC namespace: %w", err)
	}
	return nil
}

// stayInIPC begins a seccomp filter under which entering an IPC namespace succeeds, and does nothing.
func stayInIPC() []unix.SockFilter {
	const load, equal, end = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	return []unix.SockFilter{
		{Code: load, K: 0}, // nr
		{Code: equal, K: unix.SYS_SETNS, Jf: 3},
		{Code: load, K: 16 + 8}, // the lower half of args[1]
		{Code: equal, K: unix.CLONE_NEWIPC, Jf: 1},
		{Code: end, K: unix.SECCOMP_RET_ERRNO},
	}
}

// prepare readies the thread that starts CRIU.
func (p *proxies) prepare() (err error) {
	if err := leaveIPC(); err != nil {
		return err
	}
	if p.ns, err = os.Open(proc.Path(proc.ThisThread, "ns/ipc")); err != nil || p.late {
		return err
	}
	filter := append(stayInIPC(), unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
	prog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, e := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW, uintptr(unsafe.Pointer(&prog))); e != 0 {
		return fmt.Errorf("keep CRIU from the host's System V objects: %w", e)
	}
	return nil
}

// Close lets the proxies end with CRIU.
func (p *proxies) Close() error { return p.ns.Close() }

// filterLate arranges that a CRIU which was started without a seccomp filter gets one during the dump, if the proxies
// or the handover need it.
func (d *dump) filterLate() error {
	idle := &hiddenMemory{} // it hides nothing
	if d.hidden == nil {
		d.interceptDetach(&idle.interceptor)
		d.interceptPipes(&idle.interceptor)
		idle.standIns = d.standIns
	}
	forProxies := d.proxies != nil && d.proxies.late && (d.hidden == nil || d.hidden.late == nil)
	if !forProxies && idle.detaches == nil && !idle.standIns && idle.copiesPipe == nil {
		return nil
	}
	var err error
	if idle.late, err = d.engine.newLateInterceptor(osfile.Path(d.s.images, ".")); err != nil {
		if !forProxies {
			d.engine.log.Info("if this dump fails, it may interrupt system calls", "pid", d.tree.Pid, "reason", err)
			return nil
		}
		return errs.New(errs.Refused, "dump pid %d, which has a seccomp filter and System V memory among its host's: %w: %w", d.tree.Pid, err, engine.ErrUnsupported)
	}
	idle.serve(d.s.cmd.Process.Pid)
	d.s.beside = append(d.s.beside, idle)
	return nil
}

// make creates the proxies of a frozen tree. memory is the memory that is hidden from CRIU. p and memory may be nil.
func (p *proxies) make(memory *hiddenMemory) error {
	if p == nil {
		return nil
	}
	held, err := sysv.OfTree(proc.Tree(p.tree.Pid, p.tree.Cgroup), p.also)
	if err != nil {
		return errs.New(errs.Failed, "dump pid %d: list its System V memory: %w", p.tree.Pid, err)
	}
	for _, h := range held {
		if h.Shared() {
			return errs.New(errs.Refused, "dump pid %d: another program has attached its System V segment %d: %w", p.tree.Pid, h.ID, engine.ErrMoment).
				WithNext("`ipcs -mp` shows the process that has attached it last")
		}
		hidden := memory != nil && memory.shared != nil && h.Mappings > 0 && h.Size%image.PageSize == 0
		if err := p.add(h, hidden); err != nil {
			return errs.New(errs.Failed, "dump pid %d: copy its System V segment %d: %w", p.tree.Pid, h.ID, err)
		}
	}
	return nil
}

func (p *proxies) add(h sysv.Held, empty bool) error {
	if h.Huge {
		return fmt.Errorf("it has huge pages: %w", engine.ErrUnsupported)
	}
	proxy := h.Segment
	proxy.Mode &= 0o777 // it is to outlast this attachment
	var memory []byte
	err := inIPC(p.ns, func() (err error) {
		memory, err = sysv.Make(proxy)
		return err
	})
	if err != nil {
		return err
	}
	defer func() { _ = unix.SysvShmDetach(memory) }() // it is attached
	if p.made = append(p.made, h.Segment); empty {
		p.empty = append(p.empty, h.ID)
		return nil
	}
	return copySegment(sysv.Whole(memory), h)
}

// copySegment copies the pages that a segment has. It maps them, because a read would end before the last one does.
func copySegment(to []byte, h sysv.Held) error {
	file, err := h.Open()
	if err != nil {
		return err
	}
	defer file.Close()
	pages, err := track.Pages(file)
	if err != nil {
		return err
	}
	from, err := unix.Mmap(int(file.Fd()), 0, len(to), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	for _, r := range pages {
		copy(to[r.Start:r.End], from[r.Start:r.End])
	}
	return unix.Munmap(from)
}

// inIPC calls f in an IPC namespace.
func inIPC(ns *os.File, f func() error) error {
	return onDoomedThread([]func() error{func() error { return unix.Setns(int(ns.Fd()), unix.CLONE_NEWIPC) }, f})
}

// describe checks that the images in dir have the proxies and nothing else, and leaves the segments to the engine that
// restores them (segments.create). p and memory may be nil.
func (p *proxies) describe(dir string, memory *hiddenMemory) error {
	if p == nil {
		return nil
	}
	dumped, err := image.ReadSegments(dir)
	others, _ := filepath.Glob(filepath.Join(dir, "ipcns-[ms][se][gm]-*.img")) // queues and semaphores; the pattern is valid
	if err == nil && len(dumped)+len(others) != len(p.made) {
		err = errors.New("CRIU has entered the host's IPC namespace")
	}
	for _, id := range p.empty {
		if !slices.ContainsFunc(memory.shared.hidden, func(h *hiddenPiece) bool { return h.inode == uint64(id) }) {
			err = fmt.Errorf("the pages of segment %d are missing", id)
		}
	}
	if err == nil {
		err = errors.Join(image.OnlyAttachSegments(dir), sysv.Save(dir, p.made))
	}
	return errs.WrapAs(errs.Failed, err, "dump pid %d: describe its System V memory", p.tree.Pid)
}
