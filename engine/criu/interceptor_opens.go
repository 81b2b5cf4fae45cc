package criu

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"
)

// openFilter begins a seccomp filter that intercepts openat with no flag. Go always sets O_CLOEXEC, so the thread that starts
// CRIU does not wait for an answer that nobody gives yet.
func openFilter() []unix.SockFilter {
	const load, equal, end = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	return []unix.SockFilter{
		{Code: load, K: 0}, // nr
		{Code: equal, K: unix.SYS_OPENAT, Jf: 3},
		{Code: load, K: 16 + 2*8}, // the lower half of args[2]
		{Code: equal, K: unix.O_RDONLY, Jf: 1},
		{Code: end, K: unix.SECCOMP_RET_USER_NOTIF},
	}
}

// respondToOpen returns the response to an openat. CRIU opens smaps relative to a descriptor of /proc/PID (do_open_proc
// in criu/util.c).
func (s *interceptor) respondToOpen(raw rawReader, n seccompNotif) seccompResp {
	kernels := seccompResp{id: n.id, flags: seccompContinue}
	const wanted = "smaps\x00"
	name := make([]byte, len(wanted))
	local := []unix.Iovec{{Base: &name[0], Len: uint64(len(name))}}
	_, err := unix.ProcessVMReadv(int(n.pid), local, []unix.RemoteIovec{{Base: uintptr(n.args[1]), Len: len(name)}}, 0)
	if err != nil || int(n.pid) != s.pid || string(name) != wanted {
		return kernels
	}
	directory, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", n.pid, int32(n.args[0]))) // the kernel reports a wrong descriptor
	pid, _ := strconv.Atoi(filepath.Base(directory))
	file, err := s.smaps(pid)
	if err != nil {
		return seccompResp{id: n.id, err: -int32(unix.EIO)}
	}
	if file == nil {
		return kernels
	}
	defer file.Close()
	resp := seccompResp{id: n.id, err: -int32(unix.EIO)}
	_ = raw.Control(func(listener uintptr) { // the interceptor may be closed
		add := seccompAddFD{id: n.id, from: uint32(file.Fd())}
		if fd, _, e := unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_ADDFD, uintptr(unsafe.Pointer(&add))); e == 0 {
			resp = seccompResp{id: n.id, value: int64(fd)}
		}
	})
	return resp
}
