package bpfiter

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"unsafe"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"drover/internal/linux/oldkernel"
)

// Reader reads the fields of a Layout. It is safe for concurrent use, and lasts as long as the process.
type Reader struct {
	program *ebpf.Program
	kind    Kind
	words   int // in a Record
}

// Record has the fields of one descriptor, mapping or thread. The record of a running process may mix two moments.
type Record []uint64

// FD returns a descriptor's number.
func (r Record) FD() int { return int(r[wordFD]) }

// CloseOnExec reports whether the descriptor has FD_CLOEXEC.
func (r Record) CloseOnExec() bool { return r[wordCloseOnExec]>>(r[wordFD]%64)&1 != 0 }

// Root returns the root's address in the kernel, which identifies it while it exists.
func (r Record) Root() uint64 { return r[wordRoot] }

// Load loads the layout's program into the kernel, which takes tens of milliseconds. Call it once for a layout.
func (l *Layout) Load() (*Reader, error) {
	l.types.Offset("bpf_iter_aux_info", "task.pid") // an older kernel would list the descriptors of all processes
	if oldkernel.Lacks(6, 1) || l.types.Err != nil {
		return nil, fmt.Errorf("read the kernel's objects with BPF, which needs Linux 6.1: %w", cmp.Or(l.types.Err, errors.ErrUnsupported))
	}
	code, words := l.assemble()
	if err := cmp.Or(l.err, l.types.Err); err != nil {
		return nil, fmt.Errorf("read the kernel's objects with BPF: %w", err)
	}
	all, err := ebpf.NewCollectionWithOptions(&ebpf.CollectionSpec{Programs: map[string]*ebpf.ProgramSpec{"": {
		Name: "drover_" + l.kind.root, Type: ebpf.Tracing, AttachType: ebpf.AttachTraceIter, AttachTo: l.kind.iterator, Instructions: code, License: "Dual MIT/GPL",
	}}}, ebpf.CollectionOptions{Cache: l.types.Cache()})
	if err != nil {
		return nil, fmt.Errorf("read the kernel's objects with BPF: %w", err)
	}
	l.types = nil // the kernel's types take megabytes
	return &Reader{all.Programs[""], l.kind, words}, nil
}

// readSize is how many bytes the kernel returns for one read at most (bpf_seq_read in kernel/bpf/bpf_iter.c).
const readSize = 32 << 10

// Each calls f for each descriptor or mapping of a process, the lowest first, or for each thread, the oldest first. A record
// is valid only during the call. A process that has ended has none. The mappings come again for each thread that has descriptors
// of its own.
func (r *Reader) Each(pid int, f func(Record)) error {
	if r.kind != Descriptors { // the mappings of one thread would never end, if they take more than one read
		return r.each(pid, &selection{pid: uint32(pid)}, f)
	}
	return r.OfThread(pid, f)
}

// OfThread is like Each, but reads only that thread. It is not for Mappings.
func (r *Reader) OfThread(tid int, f func(Record)) error {
	return r.each(tid, &selection{tid: uint32(tid)}, f)
}

// selection is a union bpf_iter_link_info.
type selection struct{ tid, pid, pidfd, _ uint32 }

var buffers = sync.Pool{New: func() any { return new([readSize / 8]uint64) }}

func (r *Reader) each(pid int, task *selection, f func(Record)) error {
	fd, err := r.open(pid, task)
	if err != nil {
		return fmt.Errorf("read pid %d with BPF: %w", pid, err)
	}
	defer unix.Close(fd)
	words := buffers.Get().(*[readSize / 8]uint64)
	defer buffers.Put(words)
	room, size := unsafe.Slice((*byte)(unsafe.Pointer(&words[0])), readSize), 8*r.words
	for have := 0; ; {
		n, err := unix.Read(fd, room[have:])
		switch {
		case errors.Is(err, unix.EINTR), errors.Is(err, unix.EAGAIN):
			continue
		case err != nil, n == 0 && have > 0:
			return fmt.Errorf("read pid %d with BPF: %w", pid, cmp.Or(err, error(unix.EIO)))
		case n == 0:
			return nil
		}
		have += n
		for i := range have / size {
			f(words[i*r.words : (i+1)*r.words])
		}
		have = copy(room, room[have-have%size:have])
	}
}

// open returns a file with the program's output for one process. cilium/ebpf cannot name a task for an iterator.
func (r *Reader) open(pid int, task *selection) (int, error) {
	if pid <= 0 { // the kernel would take that for all processes
		return -1, unix.ESRCH
	}
	create := struct {
		program, target, kind, flags uint32
		info                         unsafe.Pointer
		size, _                      uint32
	}{program: uint32(r.program.FD()), kind: unix.BPF_TRACE_ITER, info: unsafe.Pointer(task), size: uint32(unsafe.Sizeof(*task))}
	link, _, e := unix.Syscall(unix.SYS_BPF, unix.BPF_LINK_CREATE, uintptr(unsafe.Pointer(&create)), unsafe.Sizeof(create))
	runtime.KeepAlive(task)
	if e != 0 {
		return -1, e
	}
	defer unix.Close(int(link))
	iterate := [2]uint32{uint32(link)}
	fd, _, e := unix.Syscall(unix.SYS_BPF, unix.BPF_ITER_CREATE, uintptr(unsafe.Pointer(&iterate)), unsafe.Sizeof(iterate))
	if e != 0 {
		return -1, e
	}
	return int(fd), nil
}
