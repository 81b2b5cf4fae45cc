package mirror

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/testenv/testseed"
)

const tableSize = 4 << 20

// table is a file on an ext4 of its own, or in the first directory of -on, that is copied by events.
type table struct {
	*pair
	*os.File
	fd    int
	noise io.Reader
}

// newTable writes the file in pieces of that size, which its folios then have.
func newTable(t *testing.T, folio int) *table {
	memory, disk := t.TempDir(), t.TempDir()
	mount(t, "-t", "tmpfs", "-o", "size=1g", "drover-test", memory)
	if dir, _, _ := strings.Cut(*places, ","); dir != "" {
		disk = dir
	} else {
		makeDisk(t, memory+"/disk", 512<<20)
		mount(t, "-t", "ext4", "-o", "loop", memory+"/disk", disk)
	}
	from, err := os.MkdirTemp(disk, "events-")
	if err = errors.Join(err, os.Mkdir(memory+"/copy", 0o700)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(from) })
	f, err := os.Create(from + "/table")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	x := &table{newPair(t, from, memory+"/copy"), f, int(f.Fd()), testseed.Bytes(t)}
	x.source.least, x.pids = thresholds{}, []int{os.Getpid()}
	for at := 0; at < tableSize; at += folio {
		if err := x.scribble(at, folio); err != nil {
			t.Fatal(err)
		}
	}
	return x
}

func (x *table) scribble(at, n int) error {
	b := make([]byte, n)
	x.noise.Read(b)
	_, err := x.WriteAt(b, int64(at))
	return err
}

// settle makes a pass that finds the file clean.
func (x *table) settle() {
	if err := x.Sync(); err != nil {
		x.Fatal(err)
	}
	x.pass(Running)
}

func (x *table) writeDirectly(at int64) error {
	b, err := unix.Mmap(-1, 0, block, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	defer unix.Munmap(b)
	f, err := os.OpenFile(x.File.Name(), os.O_WRONLY|unix.O_DIRECT, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	x.noise.Read(b)
	_, err = f.WriteAt(b, at)
	return err
}

// evicted returns a function that calls do when the file has left the page cache.
func (x *table) evicted(do func() error) func() error {
	return func() error {
		for _, n := range x.source.volumes[3].nodes {
			n.content.mapped.Close()
		}
		return errors.Join(unix.Fadvise(x.fd, 0, 0, unix.FADV_DONTNEED), do())
	}
}

// pinned returns a function that calls do while a pipe holds the folio of a page.
func (x *table) pinned(page int64, do func() error) func() error {
	return func() error {
		r, w, err := os.Pipe()
		if err != nil {
			return err
		}
		defer r.Close()
		defer w.Close()
		if _, err := unix.Splice(x.fd, new(page*block), int(w.Fd()), nil, block, 0); err != nil {
			return err
		}
		return do()
	}
}

func TestOnlyWhatWasWrittenIsRead(t *testing.T) {
	x := newTable(t, block)
	var found Found
	for range 5 { // the kernel may evict pages or drop an event meanwhile
		x.settle()
		if err := errors.Join(x.scribble(100*block, 10), x.scribble(700*block+5, block)); err != nil {
			t.Fatal(err)
		}
		found = x.pass(Still)
		if x.equal("two writes"); found.Looked <= tableSize/16 && found.Sent == 3*block {
			return
		}
	}
	t.Errorf("for two writes %d bytes were read and %d sent", found.Looked, found.Sent)
}

func TestWhatHasOnlyLeftTheCacheIsNotRead(t *testing.T) {
	x := newTable(t, block)
	var found Found
	for range 5 { // the kernel may drop an event meanwhile
		x.settle()
		var cached unix.Cachestat_t
		opts := func() error { return unix.Cachestat(uint(x.fd), &unix.CachestatRange{}, &cached, 0) }
		if err := errors.Join(x.evicted(opts)(), x.scribble(100*block, block)); err != nil {
			t.Fatal(err)
		}
		found = x.pass(Still)
		if x.equal("a write"); cached.Cache < tableSize/block/2 && found.Looked <= tableSize/16 {
			return
		}
	}
	t.Errorf("for one write %d bytes were read, or the file has stayed in the cache", found.Looked)
}

// donate exchanges a block of the file for one of a new file, as a defragmenter does with its scratch file.
func (x *table) donate(page uint64) error {
	other, err := os.OpenFile(filepath.Dir(x.File.Name()), os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err != nil {
		return err
	}
	defer other.Close()
	if _, err := other.WriteAt(bytes.Repeat([]byte{1}, block), int64(page)*block); err != nil {
		return err
	}
	if err := other.Sync(); err != nil {
		return err
	}
	const moveExtents = 0xc028660f // EXT4_IOC_MOVE_EXT
	move := struct {
		_, donor                    uint32
		from, to, blocks, exchanged uint64
	}{donor: uint32(x.fd), from: page, to: page, blocks: 1}
	if _, _, e := unix.Syscall(unix.SYS_IOCTL, other.Fd(), moveExtents, uintptr(unsafe.Pointer(&move))); e != 0 {
		return e
	}
	return x.scribble(0, 1) // the exchange leaves the file's times as they are
}

func TestAFirstChangeBesideTheCacheIsSeen(t *testing.T) {
	for what, change := range map[string]func(*table) error{
		"a direct write":        func(x *table) error { return x.writeDirectly(901 * block) },
		"an exchange of blocks": func(x *table) error { return x.donate(901) },
	} {
		x := newTable(t, block)
		x.settle()
		err := x.evicted(func() error { x.pass(Still); return change(x) })()
		if err != nil && !errors.Is(err, unix.ENOTTY) { // -on may name another file system
			t.Fatalf("%s: %v", what, err)
		}
		x.pass(Still)
		x.equal(what)
	}
}

// Each change comes alone, so that no other one has the file read whole.
func TestEventsTellEachKindOfChange(t *testing.T) {
	for _, folio := range []int{block, 2 << 20} {
		x := newTable(t, folio)
		memory, err := unix.Mmap(x.fd, 0, 1<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Munmap(memory)
		allocate := func(mode uint32, page int64) func() error {
			return func() error { return unix.Fallocate(x.fd, mode, page*block, 3*block) }
		}
		twice := func(do func() error) func() error { // the second finds the folio dirty
			return func() error {
				err := do()
				x.pass(Still)
				return errors.Join(err, do())
			}
		}
		for _, step := range []struct {
			what string
			do   func() error
		}{
			{"writes", twice(func() error { return x.scribble(300*block, 100) })},
			{"stores", twice(func() error { memory[200*block]++; return nil })},
			{"zeros in a folio that cannot be split", x.pinned(648, allocate(unix.FALLOC_FL_ZERO_RANGE, 650))},
			{"a hole in such a folio", x.pinned(136, allocate(unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 138))},
			{"a cut in such a folio", x.pinned(1020, func() error { return errors.Join(x.Truncate(1022*block), x.Truncate(tableSize)) })},
			{"a clone into such a folio", x.pinned(72, func() error {
				return unix.IoctlFileCloneRange(x.fd, &unix.FileCloneRange{Src_fd: int64(x.fd), Src_length: block, Dest_offset: 74 * block})
			})},
			{"a write to what is not cached", x.evicted(func() error { return x.scribble(600*block, 100) })},
			{"a hole in that", x.evicted(allocate(unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 910))},
			{"direct writes", twice(func() error { return x.writeDirectly(400 * block) })},
			{"a hole", allocate(unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 800)},
			{"a direct write into the hole", func() error { return x.writeDirectly(801 * block) }},
			{"a direct write behind the end", func() error { return x.writeDirectly(tableSize + 8*block) }},
			{"a collapse", allocate(unix.FALLOC_FL_COLLAPSE_RANGE, 500)},
			{"an insert", allocate(unix.FALLOC_FL_INSERT_RANGE, 300)},
			{"a cut, and growth", func() error { return errors.Join(x.Truncate(3<<20+7), x.Truncate(tableSize-9)) }},
			{"an append", func() error { return x.scribble(tableSize-9, 5) }},
		} {
			x.settle()
			if err := step.do(); err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
				t.Fatalf("%s: %v", step.what, err)
			}
			x.pass(Still)
			x.equal(step.what)
		}
	}
}
