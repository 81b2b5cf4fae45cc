package cachewatch

import (
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/cilium/ebpf/ringbuf"
	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
)

const (
	// maxFiles is how many files a process can watch.
	maxFiles = 1 << 16
	// The ring holds 170,000 events: enough for 6 GB a second in single pages.
	ringSize   = 8 << 20
	drainEvery = 100 * time.Millisecond
)

// listener hands the kernel's events to the files that they are about. A process has one, while any Volume or Stamps
// is open: each program costs every writer of the host a little.
type listener struct {
	watched, ring, overflows *ebpf.Map
	events                   *ringbuf.Reader
	stop                     chan struct{}
	drainer                  sync.WaitGroup
	owned                    []io.Closer // guarded by shared

	mu       sync.Mutex                   // guards what follows, and the ranges of all files
	programs map[tracepoint]*ebpf.Program // changed with shared held, too
	files    map[key][]*File
	stamps   map[key][]*Stamps
	lost     uint64 // the number of lost events at the last count
	missed   uint64 // the number of lost events about direct I/O at the last count
	unread   uint64 // how often the ring could not be read
}

var shared struct {
	sync.Mutex
	listener *listener
	users    int
}

// acquire returns the listener, with programs on these tracepoints.
func acquire(on []tracepoint) (_ *listener, err error) {
	shared.Lock()
	defer shared.Unlock()
	if shared.users++; shared.users == 1 {
		shared.listener = &listener{
			stop: make(chan struct{}), programs: map[tracepoint]*ebpf.Program{},
			files: map[key][]*File{}, stamps: map[key][]*Stamps{},
		}
		err = shared.listener.start()
	}
	if err == nil {
		err = shared.listener.attach(on)
	}
	if err != nil {
		releaseLocked()
		return nil, err
	}
	return shared.listener, nil
}

// release undoes acquire. The last user takes the programs out of the kernel.
func release() {
	shared.Lock()
	defer shared.Unlock()
	releaseLocked()
}

func releaseLocked() {
	if shared.users--; shared.users > 0 {
		return
	}
	close(shared.listener.stop)
	shared.listener.drainer.Wait()
	for _, c := range slices.Backward(shared.listener.owned) {
		c.Close()
	}
	shared.listener = nil
}

func (l *listener) start() (err error) {
	for into, spec := range map[**ebpf.Map]*ebpf.MapSpec{
		&l.watched:   {Type: ebpf.Hash, KeySize: 16, ValueSize: 1, MaxEntries: maxFiles, Flags: unix.BPF_F_NO_PREALLOC},
		&l.ring:      {Type: ebpf.RingBuf, MaxEntries: ringSize},
		&l.overflows: {Type: ebpf.Array, KeySize: 4, ValueSize: 8, MaxEntries: 1},
	} {
		if *into, err = ebpf.NewMap(spec); err != nil {
			return err
		}
		l.owned = append(l.owned, *into)
	}
	if l.events, err = ringbuf.NewReader(l.ring); err != nil {
		return err
	}
	l.owned = append(l.owned, l.events)
	l.events.SetDeadline(time.Unix(1, 0)) // a read never waits
	l.drainer.Go(func() {
		for tick := time.Tick(drainEvery); ; {
			select {
			case <-l.stop:
				return
			case <-tick:
				l.mu.Lock()
				l.drainLocked()
				l.mu.Unlock()
			}
		}
	})
	return nil
}

func (l *listener) attach(on []tracepoint) error {
	a := assembler{bpf.NewKernelTypes("xfs")}
	for _, t := range on {
		if l.programs[t] != nil {
			continue
		}
		code := a.program(t, l.watched, l.ring, l.overflows)
		if a.Err != nil {
			return a.Err
		}
		p, err := ebpf.NewProgram(&ebpf.ProgramSpec{
			Name: "drover_files", Type: ebpf.RawTracepoint, Instructions: code, License: "Dual MIT/GPL",
		})
		if err != nil {
			return fmt.Errorf("load a program for %s: %w", t.name, err)
		}
		attached, err := link.AttachRawTracepoint(link.RawTracepointOptions{Name: t.name, Program: p})
		if err != nil {
			p.Close()
			return fmt.Errorf("attach a program to %s: %w", t.name, err)
		}
		l.owned = append(l.owned, p, attached)
		l.mu.Lock()
		l.programs[t] = p
		l.mu.Unlock()
	}
	return nil
}

// drainLocked hands out the events that are in the ring now.
func (l *listener) drainLocked() {
	var r ringbuf.Record
	number := func(at int) uint64 { return binary.NativeEndian.Uint64(r.RawSample[at:]) }
	page := int64(os.Getpagesize())
	for range l.events.AvailableBytes() / (unix.BPF_RINGBUF_HDR_SZ + eventSize) {
		if err := l.events.ReadInto(&r); err != nil {
			l.unread++
			return
		}
		if number(atKind) == stamped {
			for _, s := range l.stamps[key{Device: number(atDevice)}] {
				s.addLocked(number(atInode))
			}
			continue
		}
		start := int64(number(atPage)) * page
		folio := Range{start, start + page<<number(atOrder)}
		for _, f := range l.files[key{number(atInode), number(atDevice)}] {
			switch number(atKind) {
			case dirtied:
				f.dirty.add(folio)
			case evicted:
				f.evictLocked(folio)
			case bypassed:
				f.bypassLocked()
			default:
				f.reshaped = true
			}
		}
	}
}

// catchUpLocked brings all files up to date, also if events were lost.
func (l *listener) catchUpLocked() {
	l.drainLocked()
	if lost, err := l.countLostLocked(dirtied, evicted, reshaped); err != nil || lost != l.lost {
		l.lost = lost
		l.distrustLocked()
	}
	if missed, err := l.countLostLocked(bypassed); err != nil || missed != l.missed {
		l.missed = missed
		for _, same := range l.files {
			for _, f := range same {
				f.bypassLocked()
			}
		}
	}
}

// countLostLocked counts the events that did not fit into the ring, and those of these kinds for which the kernel did
// not run the program.
func (l *listener) countLostLocked(kinds ...int32) (lost uint64, err error) {
	if err := l.overflows.Lookup(uint32(0), &lost); err != nil {
		return 0, err
	}
	for t, p := range l.programs {
		if !slices.Contains(kinds, t.kind) {
			continue
		}
		stats, err := p.Stats()
		if err != nil {
			return 0, err
		}
		lost += stats.RecursionMisses
	}
	return lost + l.unread, nil
}

// distrustLocked marks every watched file as entirely changed.
func (l *listener) distrustLocked() {
	for _, same := range l.files {
		for _, f := range same {
			f.dirty.add(everything)
			f.reshaped = true
		}
	}
}
