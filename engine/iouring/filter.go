package iouring

import (
	"errors"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Filter returns a seccomp filter that makes io_uring_setup fail with ENOSYS, as on a kernel without io_uring. The call
// has the same number on all architectures, including 32-bit ones.
func Filter() []unix.SockFilter {
	return []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // seccomp_data.nr
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_IO_URING_SETUP, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
}

// SwitchOff permanently installs the filter for the calling thread and its future children. It needs CAP_SYS_ADMIN,
// because the alternative, no_new_privs, would break setuid programs. On a kernel without seccomp filters, io_uring
// stays on. The sysctl kernel.io_uring_disabled would affect the whole host, and some programs take its EPERM for a
// configuration error.
func SwitchOff() error {
	filter := Filter()
	prog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, e := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW, uintptr(unsafe.Pointer(&prog)))
	if e != 0 && !errors.Is(e, unix.EINVAL) && !errors.Is(e, unix.ENOSYS) {
		return e
	}
	return nil
}
