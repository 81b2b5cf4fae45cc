package bpf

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
	starts  *ebpf.Map // only for Descriptors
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
	spec := &ebpf.CollectionSpec{Programs: map[string]*ebpf.ProgramSpec{"": {
		Name: "drover_" + l.kind.root, Type: ebpf.Tracing, AttachType: ebpf.AttachTraceIter, AttachTo: l.kind.iterator, Instructions: code, License: "Dual MIT/GPL",
	}}}
	if l.kind == Descriptors {
		spec.Maps = map[string]*ebpf.MapSpec{startsMap: startsSpec()}
	}
	all, err := ebpf.NewCollectionWithOptions(spec, ebpf.CollectionOptions{Cache: l.types.Cache()})
	if err != nil {
		return nil, fmt.Errorf("read the kernel's objects with BPF: %w", err)
	}
	l.types = nil // the kernel's types take megabytes
	return &Reader{all.Programs[""], all.Maps[startsMap], l.kind, words}, nil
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

// chunk is room for one read.
type chunk [readSize / 8]uint64

var chunks = sync.Pool{New: func() any { return new(chunk) }}

func (c *chunk) bytes() []byte { return unsafe.Slice((*byte)(unsafe.Pointer(c)), readSize) }

// read fills the chunk from a byte on.
func (c *chunk) read(fd, at int) (int, error) {
	for {
		if n, err := unix.Read(fd, c.bytes()[at:]); !errors.Is(err, unix.EINTR) && !errors.Is(err, unix.EAGAIN) {
			return n, err
		}
	}
}

func (r *Reader) each(pid int, task *selection, f func(Record)) error {
	into, read := chunks.Get().(*chunk), r.readAll
	defer chunks.Put(into)
	if r.kind == Descriptors {
		read = r.readTable
	}
	link, err := r.link(pid, task)
	if err == nil {
		defer unix.Close(link)
		err = read(link, into, f)
	}
	if err != nil {
		return fmt.Errorf("read pid %d with BPF: %w", pid, err)
	}
	return nil
}

// readAll reads the output of a program that writes one record for each object of its iterator.
func (r *Reader) readAll(link int, into *chunk, f func(Record)) error {
	fd, err := iterate(link)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	for have, size := 0, 8*r.words; ; {
		n, err := into.read(fd, have)
		switch {
		case err != nil, n == 0 && have > 0:
			return cmp.Or(err, error(unix.EIO))
		case n == 0:
			return nil
		}
		have += n
		for i := range have / size {
			f(into[i*r.words : (i+1)*r.words])
		}
		have = copy(into.bytes(), into.bytes()[have-have%size:have])
	}
}

// link attaches the program to an iterator of one process. cilium/ebpf cannot name a task for an iterator.
func (r *Reader) link(pid int, task *selection) (int, error) {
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
	return int(link), nil
}

// iterate returns a file with the output of a link's program.
func iterate(link int) (int, error) {
	create := [2]uint32{uint32(link)}
	fd, _, e := unix.Syscall(unix.SYS_BPF, unix.BPF_ITER_CREATE, uintptr(unsafe.Pointer(&create)), unsafe.Sizeof(create))
	if e != 0 {
		return -1, e
	}
	return int(fd), nil
}
