package criu

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"unsafe"

	"drover/internal/errs"
	"drover/internal/linux/osfile"

	"golang.org/x/sys/unix"
)

// interceptor answers some of CRIU's system calls instead of the kernel, using seccomp user notification (Linux 5.5):
// PAGEMAP_SCAN, which lists a process's pages, pread of a pagemap on kernels without that, lseek with SEEK_DATA, which
// finds a file's pages, and getdents64, which lists descriptors. CRIU blocks until each call is answered. Closing the interceptor before CRIU's last call fails
// that call, and with it the dump. It also delays the call with which CRIU begins to detach from the tree.
type interceptor struct {
	// answer handles a PAGEMAP_SCAN, and returns how many regions it wrote to CRIU's buffer. If ok is false, the kernel
	// handles the call. It is called from one goroutine. If answer is nil, none of these calls is intercepted.
	answer func(scanCall) (regions int, ok bool)
	// read handles a pread, and reports whether it has filled CRIU's buffer. It is called from the same goroutine, and
	// only once stopped is set and mayRead has agreed. If read is nil, the call is not intercepted.
	read    func(readCall) bool
	mayRead func(pid int, fd, size, offset uint64) bool
	stopped atomic.Bool // the tree is
	// empty reports whether CRIU, or a child of it, should be told that a file has no pages. It is called from the same
	// goroutine, and the file is closed afterwards. If empty is nil, the kernel handles the call.
	empty func(file *os.File) bool
	// list answers a getdents64 of a directory, which it gets as a path. It is called from the same goroutine. If it returns
	// false, the kernel handles the call. If list is nil, the call is not intercepted.
	list func(directory string, size int) (entries []byte, ok bool)
	// smaps returns a file that CRIU gets in place of a process's smaps, or nil. It is called from the same goroutine. If
	// smaps is nil, openat is not intercepted.
	smaps func(pid int) (*os.File, error)
	// detaches, if not nil, is called before CRIU detaches from the process that it knows as root.
	detaches func()
	root     int
	// copiesPipe, if not nil, is called before CRIU's tee from one of its descriptors.
	copiesPipe func(criu, fd int)
	// scans, if not nil, is called before a PAGEMAP_SCAN or a pread is answered.
	scans func()
	// standIns says that a socket is replaced with its standIn, if it has one, when CRIU asks for its protocol.
	standIns bool

	listener *os.File
	pid      int
}

// scanCall is a PAGEMAP_SCAN that waits for its answer.
type scanCall struct {
	memory   *os.File // CRIU's
	argument int64    // the address of its struct pm_scan_arg
	pagemap  *os.File // a copy of CRIU's descriptor of the scanned pagemap
}

// Layouts of include/uapi/linux/seccomp.h.
type (
	seccompNotif struct {
		id         uint64
		pid, flags uint32
		nr         int32
		arch       uint32
		ip         uint64
		args       [6]uint64
	}
	seccompAddFD struct {
		id                          uint64
		flags, from, to, closesExec uint32
	}
	seccompResp struct {
		id    uint64
		value int64
		err   int32
		flags uint32
	}
)

const (
	seccompContinue = 1          // SECCOMP_USER_NOTIF_FLAG_CONTINUE
	seccompIsValid  = 0x40082102 // SECCOMP_IOCTL_NOTIF_ID_VALID
	pagemapScan     = 0xc0606610 // PAGEMAP_SCAN (include/uapi/linux/fs.h)
)

// auditArch is seccomp's identifier of this architecture, or 0 if it is not supported.
var auditArch = map[string]uint32{"amd64": unix.AUDIT_ARCH_X86_64, "arm64": unix.AUDIT_ARCH_AARCH64}[runtime.GOARCH]

// scanFilter returns a seccomp filter that intercepts PAGEMAP_SCAN and SEEK_DATA and allows everything else. The
// offsets are those of struct seccomp_data on a little-endian machine.
func scanFilter() []unix.SockFilter {
	const load, equal, end = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	return []unix.SockFilter{
		{Code: load, K: 4}, // arch
		{Code: equal, K: auditArch, Jf: 8},
		{Code: load, K: 0}, // nr
		{Code: equal, K: unix.SYS_IOCTL, Jt: 3},
		{Code: equal, K: unix.SYS_LSEEK, Jf: 5},
		{Code: load, K: 16 + 2*8}, // the lower half of args[2], which is all that the kernel takes
		{Code: equal, K: unix.SEEK_DATA, Jt: 2, Jf: 3},
		{Code: load, K: 16 + 8},
		{Code: equal, K: pagemapScan, Jf: 1},
		{Code: end, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: end, K: unix.SECCOMP_RET_ALLOW},
	}
}

// filter returns the seccomp filter for the calls that s intercepts.
func (s *interceptor) filter() (filter []unix.SockFilter) {
	const load, equal, end = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	if s.detaches != nil {
		filter = []unix.SockFilter{
			{Code: load, K: 0}, // nr
			{Code: equal, K: unix.SYS_PTRACE, Jf: 5},
			{Code: load, K: 16},
			{Code: equal, K: unix.PTRACE_DETACH, Jf: 3},
			{Code: load, K: 16 + 8},
			{Code: equal, K: uint32(s.root), Jf: 1},
			{Code: end, K: unix.SECCOMP_RET_USER_NOTIF},
		}
	}
	if s.standIns {
		filter = append(filter, []unix.SockFilter{
			{Code: load, K: 0}, // nr
			{Code: equal, K: unix.SYS_GETSOCKOPT, Jf: 5},
			{Code: load, K: 16 + 8},
			{Code: equal, K: unix.SOL_SOCKET, Jf: 3},
			{Code: load, K: 16 + 2*8},
			{Code: equal, K: unix.SO_PROTOCOL, Jf: 1},
			{Code: end, K: unix.SECCOMP_RET_USER_NOTIF},
		}...)
	}
	if s.copiesPipe != nil {
		filter = append(filter, unix.SockFilter{Code: load, K: 0}, unix.SockFilter{Code: equal, K: unix.SYS_TEE, Jf: 1},
			unix.SockFilter{Code: end, K: unix.SECCOMP_RET_USER_NOTIF})
	}
	if s.answer == nil {
		return append(filter, unix.SockFilter{Code: end, K: unix.SECCOMP_RET_ALLOW})
	}
	if s.list != nil {
		filter = append(filter, unix.SockFilter{Code: load, K: 0}, unix.SockFilter{Code: equal, K: unix.SYS_GETDENTS64, Jf: 1},
			unix.SockFilter{Code: end, K: unix.SECCOMP_RET_USER_NOTIF})
	}
	if s.smaps != nil {
		filter = append(filter, openFilter()...)
	}
	if s.read != nil {
		filter = append(filter, readFilter()...)
	}
	return append(filter, scanFilter()...)
}

// listen installs a filter permanently on the calling thread and its future children, and returns the listener.
func listen(filter []unix.SockFilter) (*os.File, error) {
	if auditArch == 0 {
		return nil, errors.New("this CPU architecture is not supported")
	}
	prog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, e := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW, uintptr(unsafe.Pointer(&prog)))
	if e != 0 {
		return nil, fmt.Errorf("listen to system calls (seccomp): %w", e)
	}
	unix.CloseOnExec(int(fd))
	if err := unix.SetNonblock(int(fd), true); err != nil { // so that Close can interrupt a wait
		unix.Close(int(fd))
		return nil, err
	}
	return os.NewFile(fd, "seccomp"), nil
}

// mayIntercept returns nil if an interceptor works on this host, and otherwise the reason.
var mayIntercept = sync.OnceValue(func() error {
	return onDoomedThread([]func() error{func() error {
		l, err := listen(scanFilter())
		if err != nil {
			return err
		}
		return l.Close()
	}})
})

// prepare intercepts the calls of the calling thread and its future children. They are answered once serve is called.
func (s *interceptor) prepare() (err error) {
	s.listener, err = listen(s.filter())
	return err
}

// serve answers the calls of pid, which a prepared thread has started, in the background. It stops when the interceptor is
// closed or no process uses the filter any more.
func (s *interceptor) serve(pid int) {
	s.pid = pid
	go s.work()
}

// Close unblocks all intercepted system calls. It is idempotent.
func (s *interceptor) Close() error {
	if s.listener == nil {
		return nil
	}
	err := s.listener.Close()
	return errs.Except(err, os.ErrClosed)
}

func (s *interceptor) work() {
	raw, err := s.listener.SyscallConn()
	if err == nil { // CRIU and its interceptor take turns on one CPU; Linux before 6.6 wakes another
		err = raw.Control(func(fd uintptr) {
			_ = unix.IoctlSetInt(int(fd), unix.SECCOMP_IOCTL_NOTIF_SET_FLAGS, unix.SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP)
		})
	}
	for err == nil {
		var n seccompNotif
		if err = s.next(raw, &n); err != nil {
			return
		}
		resp := s.respond(raw, n)
		err = raw.Control(func(fd uintptr) { // this fails harmlessly if the caller was killed
			_, _, _ = unix.Syscall(unix.SYS_IOCTL, fd, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&resp)))
		})
	}
}

var errNoCaller = errors.New("no process uses the seccomp filter any more")

// nextWithin is how many milliseconds a thread waits for the next call before it leaves that to Go's poller, which is
// slower to wake. Close waits for it.
const nextWithin = 10

// next waits for the next intercepted call.
func (s *interceptor) next(raw rawReader, n *seccompNotif) error {
	var failed error
	err := raw.Read(func(fd uintptr) bool {
		ready := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		if _, failed = unix.Poll(ready, nextWithin); errors.Is(failed, unix.EINTR) {
			_, failed = unix.Poll(ready, 0)
		}
		if failed != nil {
			return !errors.Is(failed, unix.EINTR)
		}
		if ready[0].Revents&unix.POLLIN == 0 {
			if ready[0].Revents != 0 {
				failed = errNoCaller
			}
			return failed != nil
		}
		*n = seccompNotif{} // the kernel requires a zeroed struct
		if _, _, e := unix.Syscall(unix.SYS_IOCTL, fd, unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(n))); e != 0 {
			return false // the caller was killed, or a signal came
		}
		return true
	})
	return errors.Join(err, failed)
}

type rawReader interface {
	Read(func(fd uintptr) bool) error
	Control(func(fd uintptr)) error
}

// respond returns the response to one intercepted call. By default, it lets the kernel handle the call.
func (s *interceptor) respond(raw rawReader, n seccompNotif) seccompResp {
	kernels := seccompResp{id: n.id, flags: seccompContinue}
	if n.nr == unix.SYS_PTRACE {
		s.detaches()
		return kernels
	}
	if n.nr == unix.SYS_TEE {
		if int(n.pid) == s.pid {
			s.copiesPipe(s.pid, int(int32(n.args[0])))
		}
		return kernels
	}
	if n.nr == unix.SYS_GETDENTS64 {
		return s.respondToList(raw, n)
	}
	if n.nr == unix.SYS_GETSOCKOPT {
		putStandIn(raw, n)
		return kernels
	}
	if n.nr == unix.SYS_OPENAT {
		return s.respondToOpen(raw, n)
	}
	reads := n.nr == unix.SYS_PREAD64
	if reads && (!s.stopped.Load() || int(n.pid) != s.pid) {
		return kernels
	}
	asksForFile := n.nr == unix.SYS_LSEEK // also from a child of CRIU, for System V memory (dump_ipc_shm, criu/ipc_ns.c)
	if !asksForFile && s.scans != nil {
		s.scans()
	}
	if int(n.pid) != s.pid && !asksForFile || asksForFile && s.empty == nil || reads && !s.mayRead(s.pid, n.args[0], n.args[2], n.args[3]) {
		return kernels
	}
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", n.pid), os.O_RDWR, 0)
	if err != nil {
		return kernels
	}
	defer memory.Close()
	file, err := fileOf(int(n.pid), int(n.args[0]))
	if err != nil {
		return kernels
	}
	defer file.Close()
	if !stillWaits(raw, n) {
		return kernels
	}
	if asksForFile {
		if s.empty(file) {
			return seccompResp{id: n.id, err: -int32(unix.ENXIO)}
		}
		return kernels
	}
	if reads {
		if s.read(readCall{s.pid, memory, int64(n.args[1]), file, n.args[2], n.args[3]}) {
			return seccompResp{id: n.id, value: int64(n.args[2])}
		}
		return kernels
	}
	if regions, ok := s.answer(scanCall{memory, int64(n.args[2]), file}); ok {
		return seccompResp{id: n.id, value: int64(regions)}
	}
	return kernels
}

// respondToList returns the response to a getdents64. After an error CRIU's list is incomplete, which the dump notices.
func (s *interceptor) respondToList(raw rawReader, n seccompNotif) seccompResp {
	var entries []byte
	ok := int(n.pid) == s.pid
	if ok {
		entries, ok = s.list(fmt.Sprintf("/proc/%d/fd/%d", n.pid, int32(n.args[0])), int(uint32(n.args[2])))
	}
	if !ok {
		return seccompResp{id: n.id, flags: seccompContinue}
	}
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", n.pid), os.O_RDWR, 0)
	if err == nil {
		defer memory.Close()
		if stillWaits(raw, n) {
			_, err = memory.WriteAt(entries, int64(n.args[1]))
		}
	}
	if err != nil {
		return seccompResp{id: n.id, err: -int32(unix.EIO)}
	}
	return seccompResp{id: n.id, value: int64(len(entries))}
}

// putStandIn replaces the socket of a getsockopt with its standIn, if it has one. After an error the dump refuses the
// original.
func putStandIn(raw rawReader, n seccompNotif) {
	fd := -1
	_ = withCopy(int(n.pid), int(n.args[0]), func(original int) (err error) {
		fd, err = standIn(original)
		return err
	})
	if fd < 0 {
		return
	}
	defer unix.Close(fd)
	add := seccompAddFD{id: n.id, flags: unix.SECCOMP_ADDFD_FLAG_SETFD, from: uint32(fd), to: uint32(n.args[0])}
	_ = raw.Control(func(listener uintptr) {
		for e := unix.EINTR; e == unix.EINTR; {
			_, _, e = unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_ADDFD, uintptr(unsafe.Pointer(&add)))
		}
	})
}

// stillWaits guards against the reuse of a pid: if a call is still pending, what was opened by its pid belongs to the caller.
func stillWaits(raw rawReader, n seccompNotif) (waits bool) {
	err := raw.Control(func(fd uintptr) {
		_, _, e := unix.Syscall(unix.SYS_IOCTL, fd, seccompIsValid, uintptr(unsafe.Pointer(&n.id)))
		waits = e == 0
	})
	return err == nil && waits
}

// fileOf returns a copy of a process's descriptor.
func fileOf(pid, fd int) (*os.File, error) {
	own, err := osfile.DuplicateFrom(pid, fd)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(own), "file"), nil
}
