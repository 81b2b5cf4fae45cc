package inject

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/tasks"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// cloner runs the tasks.Script of one family. Its methods run on the thread that traces the family's process.
type cloner struct {
	t       *thread
	family  *image.Family
	builder int // the pid of the injector that has the connections of place.Carried

	processOf map[int]int // the pid of each clone

	place  tasks.Place
	script *tasks.Script
	size   uint64   // of the script's mapping
	file   *os.File // a copy of place.File
	memory []byte   // the script, as the tasks change it
	socket *os.File // the other end of place.Socket
}

func (c *cloner) close() {
	c.file.Close()
	c.socket.Close()
	_ = unix.Munmap(c.memory) // it may be nil
}

func (c *cloner) run() error {
	threads, _ := proc.Threads(c.t.tid) // it is stopped
	children := proc.Children(c.t.tid)
	if err := errors.Join(c.findPlace(), c.mapCode()); err != nil {
		return err
	}
	load := c.load
	if len(c.family.Forks) > 0 {
		load = c.loadWithForks
	}
	if err := load(); err != nil {
		return err
	}
	r := c.t.saved
	r.enter(c.code(), 0, []uint64{c.script.Start()})
	if err := errors.Join(r.write(c.t.tid), unix.PtraceCont(c.t.tid, 0)); err != nil {
		return err
	}
	c.t.runs = true
	if err := c.await(true); err != nil {
		return err
	}
	made, err := c.seize(threads, children)
	if err != nil {
		return err
	}
	const wakeAll = 1 // FUTEX_WAKE
	c.word(tasks.Gate).Store(1)
	_, _, _ = unix.Syscall(unix.SYS_FUTEX, uintptr(unsafe.Pointer(&c.memory[tasks.Gate])), wakeAll, math.MaxInt32)
	if err := c.await(false); err != nil {
		return err
	}
	if err := errors.Join(c.park(made), c.t.stopAgain()); err != nil {
		return err
	}
	_, file := c.t.call(unix.SYS_CLOSE, uint64(c.place.File))
	_, socket := c.t.call(unix.SYS_CLOSE, uint64(c.place.Socket))
	return errors.Join(file, socket, c.unmap(c.t))
}

func (c *cloner) code() uint64 { return c.place.Address - image.PageSize }

func (c *cloner) unmap(t *thread) error {
	_, err := t.call(unix.SYS_MUNMAP, c.code(), image.PageSize+c.size)
	return err
}

// findPlace finds addresses that neither the process nor any of its forks uses.
func (c *cloner) findPlace() error {
	var used []image.Range
	err := proc.EachMapping(c.t.tid, func(m proc.Mapping) {
		if used = append(used, image.Range{Start: m.Start, End: m.End}); strings.HasPrefix(m.Path, "[v") {
			c.place.Vdso = append(c.place.Vdso, used[len(used)-1])
		}
	})
	for _, f := range c.family.Forks {
		for _, m := range f.Mappings {
			if !m.Inherited {
				used = append(used, m.Range)
			}
		}
	}
	const room = 2 * tasks.PagesAt
	_, free := image.Parted([]image.Range{{Start: 1 << 44, End: 1 << 46}}, image.Joined(used))
	i := slices.IndexFunc(free, func(r image.Range) bool { return r.End-r.Start >= 2*room })
	if i < 0 {
		return errors.Join(err, errors.New("its address space is full"))
	}
	status := proc.Status(c.t.tid)
	c.place.Address, c.place.Permitted, c.place.Bounding = free[i].Start+room, status.Bits("CapPrm"), status.Bits("CapBnd")
	return err
}

// mapCode maps tasks.Code, and creates the script's file and socket in the process.
func (c *cloner) mapCode() error {
	t, at := c.t, c.code()
	if _, err := t.call(unix.SYS_MMAP, at, image.PageSize, unix.PROT_READ|unix.PROT_EXEC, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_FIXED_NOREPLACE, ^uint64(0), 0); err != nil {
		return fmt.Errorf("map code: %w", err)
	}
	if _, err := unix.PtracePokeText(t.tid, uintptr(at), tasks.Code); err != nil {
		return err
	}
	file, err := t.call(unix.SYS_MEMFD_CREATE, at+image.PageSize-1, 0) // its name is empty
	if err != nil {
		return fmt.Errorf("make a memfd: %w", err)
	}
	var pair uint64
	scratch := t.saved.freeStack() - 8
	if _, err := t.call(unix.SYS_SOCKETPAIR, unix.AF_UNIX, unix.SOCK_SEQPACKET, 0, scratch); err != nil || !t.peek(scratch, &pair) {
		return errors.Join(errors.New("make a pair of sockets"), err)
	}
	c.place.File, c.place.Socket = int(file), int(uint32(pair))
	for number, into := range map[int]**os.File{c.place.File: &c.file, int(pair >> 32): &c.socket} {
		fd, err := osfile.DuplicateFrom(t.tid, number)
		if err != nil {
			return err
		}
		*into = os.NewFile(uintptr(fd), "script")
	}
	_, err = t.call(unix.SYS_CLOSE, pair>>32)
	return err
}

// loadWithForks calls load, and prepares what the forks get from other processes: pages from the filler, and connections.
func (c *cloner) loadWithForks() error {
	forks, err := tasks.OpenForkLink(c.socket)
	if err != nil {
		return err
	}
	go func() { // until all tasks have closed the other end, so that no packet is left behind
		defer forks.Close()
		clones.filler.Forward(forks)
	}()
	if len(c.place.Carried) > 0 {
		pidfd, err := unix.PidfdOpen(c.builder, 0)
		if err == nil {
			err = errors.Join(osfile.SendFDs(forks.UnixConn, []byte{0}, pidfd), unix.Close(pidfd))
		}
		if err != nil {
			return fmt.Errorf("find the injector that has its connections: %w", err)
		}
	}
	setting, unknown := c.t.call(unix.SYS_PRCTL, unix.PR_GET_THP_DISABLE, 0, 0, 0, 0)
	shared, err := clones.filler.shared()
	if err := errors.Join(unknown, err); err != nil {
		return err
	}
	c.place.NoHugePages, c.place.Shared = uint64(setting), shared[c.family.Pid]
	if err := c.load(); err != nil {
		return err
	}
	_, err = clones.filler.filled()
	return err
}

// load writes the script into its file, and maps it in both processes.
func (c *cloner) load() (err error) {
	if c.script, err = tasks.WriteScript(c.family, c.place); err != nil {
		return err
	}
	if _, err := c.file.WriteAt(c.script.Memory, 0); err != nil {
		return err
	}
	if _, err := c.file.Seek(tasks.PagesAt, io.SeekStart); err != nil {
		return err
	}
	for _, name := range c.script.Pages {
		pages, err := osfile.OpenPlain(filepath.Join(clones.images, name), os.O_RDONLY, 0)
		if err != nil {
			return err
		}
		for n := 1; n > 0 && err == nil; {
			n, err = unix.Sendfile(int(c.file.Fd()), int(pages.Fd()), nil, 1<<30)
		}
		if pages.Close(); err != nil {
			return fmt.Errorf("copy %s: %w", name, err)
		}
	}
	const access = unix.PROT_READ | unix.PROT_WRITE
	c.size = uint64(len(c.script.Memory)+image.PageSize-1) &^ (image.PageSize - 1)
	if c.memory, err = unix.Mmap(int(c.file.Fd()), 0, int(c.size), access, unix.MAP_SHARED|unix.MAP_POPULATE); err != nil {
		return err
	}
	_, err = c.t.call(unix.SYS_MMAP, c.place.Address, c.size, access, unix.MAP_SHARED|unix.MAP_FIXED_NOREPLACE, uint64(c.place.File), 0)
	return err
}

func (c *cloner) word(at uint64) *atomic.Uint64 {
	return (*atomic.Uint64)(unsafe.Pointer(&c.memory[at]))
}

// await waits until all calls have returned, or those before the gate.
func (c *cloner) await(beforeGate bool) error {
	const pollEvery = 100 * time.Millisecond
	was, changed, polled := -1, time.Now(), time.Now()
	for {
		left, err := c.script.Check(func(at uint64) uint64 { return c.word(at).Load() }, beforeGate)
		switch now := time.Now(); {
		case err != nil || left == 0:
			return err
		case left != was:
			was, changed, polled = left, now, now
		case now.Sub(changed) > stepWithin:
			return fmt.Errorf("%d system calls have not returned within %s: %w", left, stepWithin, ErrStuck)
		case now.Sub(polled) > pollEvery:
			if polled = now; c.anyEnded() {
				return fmt.Errorf("it or one of its forks has ended: %w", unix.ESRCH)
			}
		}
		_ = unix.Nanosleep(&unix.Timespec{Nsec: 200_000}, nil)
	}
}

// anyEnded reports whether the process or a clone of it has ended.
func (c *cloner) anyEnded() bool {
	ended := func(pid int) bool { p, err := proc.Stat(pid); return err != nil || p.Zombie() }
	return ended(c.t.tid) || slices.ContainsFunc(proc.Children(c.t.tid), func(pid int) bool {
		inner := proc.InnerPid(pid)
		return ended(pid) && slices.ContainsFunc(c.family.Forks, func(f image.Fork) bool { return f.Pid() == inner })
	})
}
