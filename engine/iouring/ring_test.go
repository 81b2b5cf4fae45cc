package iouring

import (
	"errors"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// newRing returns a ring of this process. The test keeps its thread, which ends with it.
func newRing(t testing.TB, entries uint32) *Copy {
	t.Helper()
	runtime.LockOSThread()
	kernel, err := Probe()
	if err != nil {
		t.Fatal(err)
	}
	c, err := NewCopy(Setup{Kernel: kernel, SQEntries: entries, CQEntries: 2 * entries, User: 65534})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func readOwn() (Ring, error) {
	rings, err := Read(Holders([]int{os.Getpid()}))
	if len(rings) != 1 {
		return Ring{}, err
	}
	return rings[0], err
}

func (c *Copy) register(t *testing.T, opcode uintptr, argument unsafe.Pointer, n uintptr) {
	t.Helper()
	if _, _, e := unix.Syscall6(unix.SYS_IO_URING_REGISTER, c.file.Fd(), opcode, uintptr(argument), n, 0, 0); e != 0 {
		t.Fatal(e)
	}
}

// submitPoll submits an IORING_OP_POLL_ADD.
func (c *Copy) submitPoll(t *testing.T, fd int, flags uint32) {
	t.Helper()
	type entry struct {
		opcode, _ uint8
		_         uint16
		fd        int32
		_, _      uint64
		len, mask uint32
	}
	*(*entry)(unsafe.Pointer(&c.entries[0])) = entry{opcode: 6, fd: int32(fd), len: flags, mask: unix.POLLIN}
	(*atomic.Uint32)(unsafe.Pointer(&c.queues[c.params.sq.tail])).Add(1)
	if _, _, e := unix.Syscall6(unix.SYS_IO_URING_ENTER, c.file.Fd(), 1, 0, 0, 0, 0); e != 0 {
		t.Fatal(e)
	}
}

func eventfd(t *testing.T, count uint) int {
	t.Helper()
	fd, err := unix.Eventfd(count, unix.EFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	return fd
}

func TestAPlainRingIsReadAsItWasMade(t *testing.T) {
	c := newRing(t, 8)
	if err := c.Wind(t.Context(), 1003); err != nil {
		t.Fatal(err)
	}
	r, err := readOwn()
	if err == nil {
		err = r.ReadMemory()
	}
	if err != nil {
		t.Fatal(err)
	}
	want := c.setup
	want.Flags = setupCQSize
	if r.Setup != want || r.Handled != 1003 || r.FD != c.FD() || !r.CloseOnExec || len(r.Mappings) != 2 {
		t.Errorf("read %+v, want %+v after 1003 requests", r, want)
	}
	if !slices.Equal(r.Queues[:len(c.queues)], c.queues) {
		t.Error("its memory differs")
	}
}

func TestWhatIsNotPlainAndIdleIsAnObstacle(t *testing.T) {
	const files, buffers, event, personality, ring, multishot = 2, 0, 4, 9, 20, 1
	page := make([]byte, 4096)
	for what, use := range map[string]func(*testing.T, *Copy){
		"registered files": func(t *testing.T, c *Copy) { c.register(t, files, unsafe.Pointer(new(int32(eventfd(t, 0)))), 1) },
		"registered buffers": func(t *testing.T, c *Copy) {
			c.register(t, buffers, unsafe.Pointer(&unix.Iovec{Base: &page[0], Len: 4096}), 1)
		},
		"a registered eventfd":   func(t *testing.T, c *Copy) { c.register(t, event, unsafe.Pointer(new(int32(eventfd(t, 0)))), 1) },
		"registered credentials": func(t *testing.T, c *Copy) { c.register(t, personality, nil, 0) },
		"a registered descriptor": func(t *testing.T, c *Copy) {
			update := [4]uint32{0, 0, uint32(c.FD())}
			c.register(t, ring, unsafe.Pointer(&update), 1)
			t.Cleanup(func() { c.register(t, ring+1, unsafe.Pointer(&[4]uint32{}), 1) })
		},
		"an entry in an epoll file": func(t *testing.T, c *Copy) {
			epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
			t.Cleanup(func() { unix.Close(epoll) })
			if err := errors.Join(err, unix.EpollCtl(epoll, unix.EPOLL_CTL_ADD, c.FD(), &unix.EpollEvent{Events: unix.EPOLLIN})); err != nil {
				t.Fatal(err)
			}
		},
		"requests in flight": func(t *testing.T, c *Copy) { c.submitPoll(t, eventfd(t, 0), 0) },
		// It has one request and one completion.
		"requests in flight, or with other": func(t *testing.T, c *Copy) { c.submitPoll(t, eventfd(t, 1), multishot) },
	} {
		t.Run(what, func(t *testing.T) {
			use(t, newRing(t, 4))
			if _, err := readOwn(); err == nil || !strings.Contains(err.Error(), "with "+what) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestAKernelTakesRingsOfItsLayoutWithNoMoreFeatures(t *testing.T) {
	here := Kernel{"a b", 0b101}
	for from, want := range map[Kernel]bool{here: true, {"a b", 0b1}: true, {"a b", 0b10}: false, {"a c", 0b101}: false, {}: false} {
		if got := here.Takes(ParseKernel(from.String())); got != want {
			t.Errorf("%v takes %v: %t", here, from, got)
		}
	}
}

func BenchmarkWinding(b *testing.B) {
	c := newRing(b, 256)
	if err := c.Wind(b.Context(), uint32(b.N)); err != nil {
		b.Fatal(err)
	}
}
