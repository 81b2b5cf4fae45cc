package calls

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
	"drover/internal/linux/osfile"
)

// maxThreads is how many stopped threads of a host a Watcher knows the timeouts of.
const maxThreads = 1 << 15

// Watcher notes the timeouts that are cancelled because a thread is being stopped or frozen, anywhere on the host. It
// needs a kernel with BTF, and permission to load BPF programs.
type Watcher struct {
	threads *link.Iter
	block   blockLayout
	owned   []io.Closer
}

// blockLayout has the offsets of fields in struct restart_block.
type blockLayout struct {
	clock, remainder, sleepEnd int32
	pollHasEnd, pollEnd        int32
	futexEnd                   int32
}

// Watch starts a Watcher. The caller closes it.
func Watch() (*Watcher, error) {
	w := &Watcher{}
	if err := w.start(); err != nil {
		w.Close()
		return nil, fmt.Errorf("watch the timeouts of system calls by BPF: %w", err)
	}
	return w, nil
}

func (w *Watcher) start() (err error) {
	a := assembler{KernelTypes: bpf.NewKernelTypes()}
	if a.timeouts, err = w.newMap(timeoutSize); err == nil && NeedsWatcher {
		a.ended, err = w.newMap(endedSize)
	}
	if err != nil {
		return err
	}
	in := func(names ...string) int32 { return a.Offset("restart_block", names...) }
	w.block = blockLayout{
		in("nanosleep.clockid"), in("nanosleep.rmtp"), in("nanosleep.expires"),
		in("poll.has_timeout"), in("poll.tv_sec", "poll.end_time"), in("futex.time"),
	}
	specs := map[string]*ebpf.ProgramSpec{
		"hrtimer_cancel": {Type: ebpf.RawTracepoint, Instructions: a.noteTimeout("hrtimer", "_softexpires")},
		"timer_cancel":   {Type: ebpf.RawTracepoint, Instructions: a.noteTimeout("timer_list", "expires")},
		"task":           {Type: ebpf.Tracing, AttachType: ebpf.AttachTraceIter, AttachTo: "task", Instructions: a.listStopped()},
	}
	if NeedsWatcher {
		specs["sys_exit"] = &ebpf.ProgramSpec{Type: ebpf.RawTracepoint, Instructions: a.noteCall()}
	}
	if a.Err != nil {
		return a.Err
	}
	for name, spec := range specs {
		spec.Name, spec.License = "drover_calls", "Dual MIT/GPL"
		if err := w.attach(name, spec, a.KernelTypes); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// newMap returns a map with an entry of that size for each thread.
func (w *Watcher) newMap(size uint32) (*ebpf.Map, error) {
	m, err := ebpf.NewMap(&ebpf.MapSpec{Type: ebpf.LRUHash, KeySize: 8, ValueSize: size, MaxEntries: maxThreads})
	if err == nil {
		w.owned = append(w.owned, m)
	}
	return m, err
}

func (w *Watcher) attach(name string, spec *ebpf.ProgramSpec, types *bpf.KernelTypes) error {
	loaded, err := ebpf.NewCollectionWithOptions(&ebpf.CollectionSpec{Programs: map[string]*ebpf.ProgramSpec{name: spec}},
		ebpf.CollectionOptions{Cache: types.Cache()})
	if err != nil {
		return err
	}
	defer loaded.Close() // the link keeps the program
	var attached link.Link
	if spec.Type == ebpf.Tracing {
		w.threads, err = link.AttachIter(link.IterOptions{Program: loaded.Programs[name]})
		attached = w.threads
	} else {
		attached, err = link.AttachRawTracepoint(link.RawTracepointOptions{Name: name, Program: loaded.Programs[name]})
	}
	if err == nil {
		w.owned = append(w.owned, attached)
	}
	return err
}

// Close takes the programs out of the kernel.
func (w *Watcher) Close() { osfile.CloseAll(w.owned) }

// Waits returns the Wait of the traced and the frozen threads of this pid namespace. It ignores timeouts that were
// cancelled and calls that were interrupted before since.
func (w *Watcher) Waits(since Instant) (Waits, error) {
	list, err := w.threads.Open()
	if err != nil {
		return nil, fmt.Errorf("list stopped threads: %w", err)
	}
	defer list.Close()
	var all bytes.Buffer
	for err = unix.EAGAIN; errors.Is(err, unix.EAGAIN); { // the kernel's answer after a million threads without output
		_, err = all.ReadFrom(list)
	}
	if err != nil {
		return nil, fmt.Errorf("list stopped threads: %w", err)
	}
	waits := Waits{}
	for rest := all.Bytes(); len(rest) > recordSize; {
		r := record(rest[:recordSize])
		var function []byte
		function, rest, _ = bytes.Cut(rest[recordSize:], []byte("\n"))
		wait := w.block.decode(r[atBlock:], function)
		if Instant(r.long(atCancelled)) >= since {
			wait.Deadline = r.deadline()
		}
		if Instant(r.long(atEnded)) >= since {
			wait.Call = r.call()
		}
		if wait != (Wait{}) {
			waits[int(r.long(atThread))] = wait
		}
	}
	return waits, nil
}

// record is what the kernel writes about a thread, or a part of that.
type record []byte

func (r record) long(at int32) int64  { return int64(binary.NativeEndian.Uint64(r[at:])) }
func (r record) short(at int32) int32 { return int32(binary.NativeEndian.Uint32(r[at:])) }

// call returns the interrupted call.
func (r record) call() Interrupted {
	return Interrupted{uint64(r.long(atNumber)), uint64(r.long(atFirst)), r.long(atResult), uint64(r.long(atBehind)), uint64(r.long(atStack))}
}

// deadline returns when the cancelled timer was to expire.
func (r record) deadline() Instant {
	if r.long(atJiffies) == 0 {
		return Instant(1).Add(time.Duration(r.long(atExpires)))
	}
	var tick unix.Timespec
	_ = unix.ClockGetres(unix.CLOCK_MONOTONIC_COARSE, &tick) // every kernel has that clock
	ticks := min(r.long(atExpires)-r.long(atJiffies), int64(never)/tick.Nano())
	return Instant(r.long(atCancelled)).Add(time.Duration(ticks * tick.Nano()))
}

// decode reads a restart block. function is the name of the kernel function that would restart the call.
func (l blockLayout) decode(b record, function []byte) (w Wait) {
	function, _, _ = bytes.Cut(function, []byte(".")) // compilers add suffixes
	switch string(function) {
	case "hrtimer_nanosleep_restart":
		w.Block, w.Clock, w.Remainder = Sleep, b.short(l.clock), uint64(b.long(l.remainder))
		left := time.Duration(b.long(l.sleepEnd)) - clock(w.Clock)
		w.BlockDeadline = Now().Add(left)
	case "do_restart_poll":
		if w.Block = Poll; b.short(l.pollHasEnd) != 0 {
			w.BlockDeadline = Instant(1).Add(time.Duration(b.long(l.pollEnd)*1e9 + b.long(l.pollEnd+8)))
		}
	case "futex_wait_restart":
		w.Block, w.BlockDeadline = Futex, Instant(1).Add(time.Duration(b.long(l.futexEnd)))
	}
	return w
}
