package osfile

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Disconnect dissolves the association of a socket with its peer (connect(2) with AF_UNSPEC). It resets a TCP connection.
func Disconnect(fd int) error {
	unspecified := unix.RawSockaddr{Family: unix.AF_UNSPEC}
	if _, _, e := unix.Syscall(unix.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&unspecified)), unsafe.Sizeof(unspecified)); e != 0 {
		return e
	}
	return nil
}
