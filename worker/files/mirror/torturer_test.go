package mirror

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// tortureVariable makes the test's program write to files in its directory: "all SEED" in every way, "maps SEED N" N times through memory.
const tortureVariable = "DROVER_TEST_TORTURE"

const (
	tortured = 12 // files
	kept     = 4  // the first of them, which are never cut
	pages    = 512
)

func fileName(i int) string { return fmt.Sprintf("f%02d", i) }

// torturer writes to files.
type torturer struct {
	*rand.Rand
	maps   [][]byte
	direct []byte  // aligned
	aio    uintptr // context
	long   []byte
}

func torture(how string) error {
	f := strings.Fields(how)
	seed, _ := strconv.ParseUint(f[1], 10, 64)
	w := &torturer{Rand: rand.New(rand.NewPCG(seed, 0))}
	for i := range kept {
		fd, err := unix.Open(fileName(i), unix.O_RDWR|unix.O_CREAT, 0o644)
		if err != nil {
			return err
		}
		if f[0] == "all" {
			err = unix.Ftruncate(fd, pages*block)
		}
		m, e := unix.Mmap(fd, 0, pages*block, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		if err := errors.Join(err, e, unix.Close(fd)); err != nil {
			return err
		}
		w.maps = append(w.maps, m)
	}
	if f[0] == "maps" {
		n, _ := strconv.Atoi(f[2])
		for range n {
			w.store()
			time.Sleep(time.Duration(w.IntN(2000)) * time.Microsecond) //nolint:forbidigo // the pace of the load
		}
		return nil
	}
	return w.run()
}

// prepare gets what long, direct and asynchronous writes need.
func (w *torturer) prepare() (err error) {
	if w.direct, err = unix.Mmap(-1, 0, 64<<10, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE); err != nil {
		return err
	}
	w.long = w.fill(make([]byte, 16<<20))
	if _, _, e := unix.Syscall(unix.SYS_IO_SETUP, 8, uintptr(unsafe.Pointer(&w.aio)), 0); e != 0 {
		return e
	}
	return nil
}

func (w *torturer) release() {
	_, _, _ = unix.Syscall(unix.SYS_IO_DESTROY, w.aio, 0, 0)
	_ = unix.Munmap(w.direct)
}

func (w *torturer) run() error {
	if err := w.prepare(); err != nil {
		return err
	}
	over := make(chan os.Signal, 1)
	signal.Notify(over, unix.SIGTERM)
	done, refused := map[string]int{}, map[string]int{}
	for lap := 1; lap < enough || len(over) == 0; lap++ {
		for i, next := range w.Perm(len(kinds)) {
			k := kinds[next]
			if k.rare && lap%8 != 1 {
				continue
			}
			if err := k.do(w); err != nil {
				refused[k.name]++
			} else {
				done[k.name]++
			}
			if i%4 == 0 {
				time.Sleep(200 * time.Microsecond) //nolint:forbidigo // the pace of the load
			}
		}
		fmt.Print(".")
	}
	for _, k := range kinds {
		fmt.Fprintf(os.Stderr, "%s %d/%d ", k.name, done[k.name], refused[k.name])
		if done[k.name] == 0 && !k.optional {
			return fmt.Errorf("%s was never done", k.name)
		}
	}
	return nil
}

// enough laps make it sure that each kind of change was possible once.
const enough = 20

// kinds are the ways to change files. An optional one is not known to every file system.
var kinds = []struct {
	name           string
	do             func(*torturer) error
	rare, optional bool
}{
	{name: "write", do: func(w *torturer) error { return w.write(w.any(), 0, 1+w.IntN(20000)) }},
	{name: "append", do: func(w *torturer) error { return w.write(w.any(), unix.O_APPEND, 1+w.IntN(20000)) }},
	{name: "long write", do: func(w *torturer) error { return w.write(w.any(), 0, 1<<20) }},
	{name: "very long write", rare: true, do: func(w *torturer) error { return w.write("long", 0, len(w.long)) }},
	{name: "direct", do: (*torturer).writeDirectly, optional: true},
	{name: "asynchronous", do: (*torturer).submit, optional: true},
	{name: "evict", do: func(w *torturer) error {
		return w.between(func(_, to int) error { return unix.Fadvise(to, 0, 0, unix.FADV_DONTNEED) })
	}},
	{name: "store", do: func(w *torturer) error { w.store(); return nil }},
	{name: "another's store", rare: true, do: (*torturer).fork},
	{name: "map, store and unmap", do: func(w *torturer) error {
		return withMapping(fileName(w.IntN(kept)), func(memory []byte) { memory[w.IntN(block)]++ })
	}},
	{name: "attribute", do: func(w *torturer) error { return unix.Setxattr(w.any(), "trusted.torture", w.fill(make([]byte, 8)), 0) }},
	{name: "truncate", do: func(w *torturer) error { return unix.Truncate(w.cut(), int64(w.IntN(pages*block))) }},
	{name: "cut and grow", do: func(w *torturer) error {
		name := w.cut()
		return errors.Join(unix.Truncate(name, int64(w.IntN(100000))), unix.Truncate(name, int64(w.IntN(pages*block))))
	}},
	{name: "punch", do: func(w *torturer) error {
		return w.allocate(unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, w.at(), int64(1+w.IntN(40000)))
	}},
	{name: "zero", optional: true, do: func(w *torturer) error { return w.allocate(unix.FALLOC_FL_ZERO_RANGE, w.at(), int64(1+w.IntN(40000))) }},
	{name: "collapse", optional: true, do: func(w *torturer) error {
		return w.allocate(unix.FALLOC_FL_COLLAPSE_RANGE, int64(w.IntN(16)*block), 2*block)
	}},
	{name: "insert", optional: true, do: func(w *torturer) error {
		return w.allocate(unix.FALLOC_FL_INSERT_RANGE, int64(w.IntN(16)*block), 2*block)
	}},
	{name: "rename", do: func(w *torturer) error { return os.Rename(w.cut(), w.cut()) }},
	{name: "replace", do: func(w *torturer) error {
		return errors.Join(w.write("new", unix.O_TRUNC, 30000), os.Rename("new", w.cut()))
	}},
	{name: "link", do: func(w *torturer) error { _ = os.Remove("link"); return os.Link(w.cut(), "link") }},
	{name: "unlink", do: func(w *torturer) error { return os.Remove(w.cut()) }},
	{name: "clone", optional: true, do: func(w *torturer) error {
		return w.between(func(from, to int) error {
			return unix.IoctlFileCloneRange(to, &unix.FileCloneRange{Src_fd: int64(from), Src_offset: uint64(w.IntN(64) * block), Src_length: 2 * block, Dest_offset: uint64(w.IntN(pages) * block)})
		})
	}},
	{name: "copy", do: func(w *torturer) error {
		return w.between(func(from, to int) error {
			a, b := int64(w.IntN(64)*block), w.at()
			_, err := unix.CopyFileRange(from, &a, to, &b, 1+w.IntN(20000), 0)
			return err
		})
	}},
	{name: "send", do: func(w *torturer) error {
		return w.between(func(from, to int) error {
			_, seek := unix.Seek(to, w.at(), 0)
			_, err := unix.Sendfile(to, from, new(int64), 1+w.IntN(20000))
			return errors.Join(seek, err)
		})
	}},
	{name: "move a directory", do: func(w *torturer) error {
		if err := os.Rename("dir", "other"); err == nil {
			return w.write("other/file", 0, 9000)
		}
		_ = os.RemoveAll("dir")
		if err := os.Rename("other", "dir"); err == nil {
			return nil
		}
		return errors.Join(os.Mkdir("dir", 0o755), os.Symlink("file", "dir/link"), w.write("dir/file", 0, 9000))
	}},
	{name: "dress", do: func(w *torturer) error {
		name := w.any()
		return errors.Join(os.Chmod(name, 0o600+os.FileMode(w.IntN(64))), os.Chown(name, w.IntN(100), w.IntN(100)), os.Chtimes(name, time.Unix(1, 0), time.Unix(1, 0)))
	}},
}

func (w *torturer) any() string { return fileName(w.IntN(tortured)) }
func (w *torturer) cut() string { return fileName(kept + w.IntN(tortured-kept)) }
func (w *torturer) at() int64   { return int64(w.IntN(pages * block)) }

func (w *torturer) fill(b []byte) []byte {
	for i := 0; i+8 <= len(b); i += 8 {
		*(*uint64)(unsafe.Pointer(&b[i])) = w.Uint64()
	}
	return b
}

func (w *torturer) write(name string, flags, n int) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|flags, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	b := w.long[:n]
	w.fill(b[:min(n, 1<<20)])
	if flags&unix.O_APPEND == 0 {
		_, err = unix.Pwrite(int(f.Fd()), b, w.at())
		return err
	}
	if info, err := f.Stat(); err != nil || info.Size() > 3<<20 {
		return err
	}
	_, err = f.Write(b)
	return err
}

func (w *torturer) writeDirectly() error {
	fd, err := unix.Open(w.any(), unix.O_WRONLY|unix.O_CREAT|unix.O_DIRECT, 0o644)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	_, err = unix.Pwrite(fd, w.fill(w.direct[:block*(1+w.IntN(4))]), int64(w.IntN(pages)*block))
	return err
}

// controlBlock is the kernel's struct iocb.
type controlBlock struct {
	_      uint64 // data
	_, _   uint32 // key, flags
	code   uint16
	_      int16 // priority
	fd     uint32
	buf, n uint64
	offset int64
	_      uint64 // reserved
	_, _   uint32 // flags, descriptor to wake
}

// submit has eight direct writes under way at once, and waits for them.
func (w *torturer) submit() error {
	fd, err := unix.Open(w.any(), unix.O_WRONLY|unix.O_CREAT|unix.O_DIRECT, 0o644)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	w.fill(w.direct)
	blocks, all := [8]controlBlock{}, [8]*controlBlock{}
	for i := range blocks {
		blocks[i] = controlBlock{code: 1, fd: uint32(fd), buf: uint64(uintptr(unsafe.Pointer(&w.direct[i*2*block]))), n: 2 * block, offset: int64(w.IntN(pages) * block)}
		all[i] = &blocks[i]
	}
	n, _, e := unix.Syscall(unix.SYS_IO_SUBMIT, w.aio, 8, uintptr(unsafe.Pointer(&all)))
	if e != 0 {
		return e
	}
	var events [8][4]uint64
	for got := uintptr(0); got < n; {
		m, _, e := unix.Syscall6(unix.SYS_IO_GETEVENTS, w.aio, 1, n-got, uintptr(unsafe.Pointer(&events)), 0, 0)
		if e != 0 && e != unix.EINTR {
			return e
		}
		if e == 0 {
			got += m
		}
	}
	return nil
}

// store writes through mappings that have been there since the start.
func (w *torturer) store() {
	for range 20 {
		w.maps[w.IntN(kept)][w.IntN(pages*block)]++
	}
}

// fork has another process write through memory, which outlives this call.
func (w *torturer) fork() error {
	c := exec.Command("/proc/self/exe")
	c.Env = append(os.Environ(), fmt.Sprintf("%s=maps %d %d", tortureVariable, w.Int64N(1<<40), w.IntN(500)))
	if err := c.Start(); err != nil {
		return err
	}
	go func() { _ = c.Wait() }()
	return nil
}

func (w *torturer) allocate(mode uint32, at, n int64) error {
	fd, err := unix.Open(w.cut(), unix.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Fallocate(fd, mode, at, n)
}

// between calls f with two open files.
func (w *torturer) between(f func(from, to int) error) error {
	from, err := unix.Open(w.any(), unix.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer unix.Close(from)
	to, err := unix.Open(w.any(), unix.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer unix.Close(to)
	return f(from, to)
}

// withMapping calls f while the start of a file is mapped.
func withMapping(name string, f func(memory []byte)) error {
	fd, err := unix.Open(name, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	memory, err := unix.Mmap(fd, 0, block, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err := errors.Join(err, unix.Close(fd)); err != nil {
		return err
	}
	f(memory)
	return unix.Munmap(memory)
}

// shuffle does something to one or two of the names below these directories.
func (w *torturer) shuffle(tops ...string) error {
	pick := func() string {
		name := tops[w.IntN(len(tops))]
		for {
			name += "/" + strconv.Itoa(w.IntN(4))
			if info, err := os.Lstat(name); err != nil || !info.IsDir() || w.IntN(5) == 0 {
				return name
			}
		}
	}
	name, text := pick(), strconv.Itoa(w.Int())
	switch w.IntN(12) {
	case 0:
		return unix.Rename(name, pick())
	case 1:
		return unix.Renameat2(unix.AT_FDCWD, name, unix.AT_FDCWD, pick(), unix.RENAME_EXCHANGE)
	case 2:
		return os.Link(name, pick())
	case 3:
		return errors.Join(os.Remove(name), os.Symlink("nowhere/"+text, name))
	case 4:
		return os.RemoveAll(name)
	case 5:
		return os.Lchown(name, w.IntN(100), 0)
	case 6:
		return unix.Lsetxattr(name, "trusted.torture", []byte(text), 0)
	case 7, 8, 9:
		return errors.Join(os.Remove(name), os.Mkdir(name, 0o755))
	}
	return os.WriteFile(name, []byte(text), 0o644)
}
