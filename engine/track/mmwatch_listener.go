package track

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
)

const (
	maxSpaces = 1 << 15
	// maxEvents limits the different events that the kernel keeps for all address spaces, and those that a MMWatch keeps.
	maxEvents = 1 << 16
	perBatch  = 1 << 10
	// attachLimit bounds the wait for a grace period, which a pid namespace that cannot end holds up.
	attachLimit = 10 * time.Second
)

// listener has the programs in the kernel. A process has one. They cost each page fault of the host a little, so it
// ends with the last MMWatch, unless StayAttached.
type listener struct {
	mmWatchMaps
	identifier *ebpf.Program
	programs   []*ebpf.Program
	owned      []io.Closer

	mu      sync.Mutex
	watches map[uint64]*MMWatch // by mm
	batch   [perBatch]event
	values  [perBatch]uint64
}

var shared struct {
	sync.Mutex
	listener *listener
	users    int
}

func acquire() (*listener, error) {
	shared.Lock()
	defer shared.Unlock()
	if shared.listener == nil {
		l := &listener{watches: map[uint64]*MMWatch{}}
		err := l.prepare()
		if err != nil {
			l.close()
		} else {
			err = l.attach()
		}
		if err != nil {
			return nil, fmt.Errorf("watch page faults with BPF: %w", err)
		}
		shared.listener = l
	}
	shared.users++
	return shared.listener, nil
}

// release undoes acquire.
func release() {
	shared.Lock()
	defer shared.Unlock()
	if shared.users--; shared.users == 0 && !StayAttached() {
		shared.listener.close()
		shared.listener = nil
	}
}

func (l *listener) close() {
	for _, c := range slices.Backward(l.owned) {
		c.Close()
	}
}

// prepare makes the maps and loads the programs.
func (l *listener) prepare() (err error) {
	if runtime.GOARCH != "amd64" {
		return errors.ErrUnsupported
	}
	if err := checkNamespace(); err != nil {
		return err
	}
	for into, spec := range map[**ebpf.Map]*ebpf.MapSpec{
		&l.watched: {KeySize: 8, ValueSize: 24, MaxEntries: maxSpaces},
		&l.windows: {KeySize: 8, ValueSize: 8, MaxEntries: 1 << 10},
		&l.events:  {KeySize: 32, ValueSize: 8, MaxEntries: maxEvents},
	} {
		spec.Type, spec.Flags = ebpf.Hash, unix.BPF_F_NO_PREALLOC
		if *into, err = ebpf.NewMap(spec); err != nil {
			return err
		}
		l.owned = append(l.owned, *into)
	}
	a := assembler{bpf.NewKernelTypes(), l.mmWatchMaps}
	if l.identifier, err = l.load(a, &ebpf.ProgramSpec{Type: ebpf.RawTracepoint, Instructions: a.identify()}); err != nil {
		return err
	}
	for _, h := range a.hooks() {
		p, err := l.load(a, &ebpf.ProgramSpec{Type: ebpf.Tracing, AttachType: h.when, AttachTo: h.function, Instructions: h.code})
		if err != nil {
			return fmt.Errorf("%s: %w", h.function, err)
		}
		l.programs = append(l.programs, p)
	}
	return nil
}

func (l *listener) load(a assembler, spec *ebpf.ProgramSpec) (*ebpf.Program, error) {
	if a.Err != nil {
		return nil, a.Err
	}
	spec.Name, spec.License = "drover_memory", "Dual MIT/GPL"
	all, err := ebpf.NewCollectionWithOptions(&ebpf.CollectionSpec{Programs: map[string]*ebpf.ProgramSpec{"": spec}}, ebpf.CollectionOptions{Cache: a.Cache()})
	if err != nil {
		return nil, err
	}
	l.owned = append(l.owned, all.Programs[""])
	return all.Programs[""], nil
}

// attach attaches the programs, or else closes l. After attachLimit it returns, and leaves both to a goroutine.
func (l *listener) attach() error {
	attached, late := make(chan error), make(chan struct{})
	go func() {
		err := l.attachAll()
		select {
		case attached <- err:
			if err == nil {
				return
			}
		case <-late:
		}
		l.close()
	}()
	select {
	case err := <-attached:
		return err
	case <-time.After(attachLimit):
		close(late)
		return ErrStalled
	}
}

func (l *listener) attachAll() error {
	for _, p := range l.programs {
		attached, err := link.AttachTracing(link.TracingOptions{Program: p})
		if err != nil {
			return err
		}
		l.owned = append(l.owned, attached)
	}
	return nil
}

// identify opens a process's pagemap, and returns the address of the mm_struct that the file refers to.
func (l *listener) identify(pid int) (*os.File, uint64, error) {
	f, err := os.Open(proc.Path(pid, "pagemap"))
	if err != nil {
		return nil, 0, err
	}
	var mm uint64
	for _, shift := range []uint64{0, 32} { // a program returns 32 bits
		half, err := l.identifier.Run(&ebpf.RunOptions{Context: [2]uint64{uint64(f.Fd()), shift}})
		if err != nil {
			f.Close()
			return nil, 0, fmt.Errorf("identify the address space of pid %d: %w", pid, err)
		}
		mm |= uint64(half) << shift
	}
	if mm == 0 { // a zombie
		f.Close()
		return nil, 0, unix.ESRCH
	}
	return f, mm, nil
}

// skipped counts how often the kernel has not run a program, because the same program was preempted on that CPU.
func (l *listener) skipped() (n uint64, err error) {
	for _, p := range l.programs {
		stats, err := p.Stats()
		if err != nil {
			return 0, err
		}
		n += stats.RecursionMisses
	}
	return n, nil
}

func (l *listener) add(w *MMWatch) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.watches[w.mm] != nil {
		return ErrBusy
	}
	if err := l.watched.Update(w.mm, counters{}, ebpf.UpdateAny); err != nil {
		return fmt.Errorf("watch the memory of pid %d: %w", w.pid, err)
	}
	l.watches[w.mm] = w
	return nil
}

func (l *listener) remove(w *MMWatch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.watched.Delete(w.mm) // it is there
	delete(l.watches, w.mm)
}

// drainLocked hands the kernel's events to their watches.
func (l *listener) drainLocked() {
	var cursor ebpf.MapBatchCursor
	for {
		n, err := l.events.BatchLookupAndDelete(&cursor, l.batch[:], l.values[:], nil)
		for _, e := range l.batch[:n] {
			if w := l.watches[e.MM]; w != nil && e.Thread == 0 {
				w.noteLocked(e.Start, e.Length)
			}
		}
		if errors.Is(err, ebpf.ErrKeyNotExist) {
			return
		}
		if err != nil {
			for _, w := range l.watches {
				w.overflowed = true
			}
			return
		}
	}
}
