package transfer

import (
	"errors"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// slab makes n values without pointers, all zero, outside Go's heap: they take memory only where they are written, and none
// of it counts for the garbage collector, which would let the heap grow to twice its size. freeSlab gives it back; it must
// not be looked at after that.
func slab[T any](n int) ([]T, error) {
	var one T
	// Without MAP_NORESERVE the kernel would count all of it as promised.
	b, err := unix.Mmap(-1, 0, n*int(unsafe.Sizeof(one)), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANONYMOUS|unix.MAP_PRIVATE|unix.MAP_NORESERVE)
	if err != nil {
		return nil, err
	}
	if err := keepSecret(b); err != nil {
		unix.Munmap(b)
		return nil, err
	}
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(b))), n), nil
}

// sharedSlab is a slab of bytes in a file in memory, which others may map. freeSlab unmaps it; the file is the caller's to close.
func sharedSlab(name string, n int) (*os.File, []byte, error) {
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC|unix.MFD_NOEXEC_SEAL)
	if errors.Is(err, unix.EINVAL) { // before Linux 6.3
		fd, err = unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	}
	if err != nil {
		return nil, nil, err
	}
	file := os.NewFile(uintptr(fd), name)
	if err := file.Truncate(int64(n)); err != nil {
		file.Close()
		return nil, nil, err
	}
	b, err := unix.Mmap(fd, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_NORESERVE)
	if err != nil {
		file.Close()
		return nil, nil, err
	}
	if err := keepSecret(b); err != nil {
		unix.Munmap(b)
		file.Close()
		return nil, nil, err
	}
	return file, b, nil
}

// keepSecret keeps a slab, which holds a tree's memory or hashes of it, out of core dumps and off swap devices. The pages that are written are
// locked, no others. A process that may not lock memory goes without: a worker may (CAP_IPC_LOCK).
func keepSecret(b []byte) error {
	err := mlockOnFault(b)
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOMEM) || errors.Is(err, unix.EAGAIN) {
		err = nil
	}
	return errors.Join(err, unix.Madvise(b, unix.MADV_DONTDUMP))
}

// hasSwap reports whether the host has swap, or may have.
func hasSwap() bool {
	var info unix.Sysinfo_t
	return unix.Sysinfo(&info) != nil || info.Totalswap > 0
}

func mlockOnFault(b []byte) error {
	_, _, errno := unix.Syscall(unix.SYS_MLOCK2, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), unix.MLOCK_ONFAULT)
	if errno != 0 {
		return errno
	}
	return nil
}

// freeSlab gives back a whole slab; nil is none.
func freeSlab[T any](s []T) error {
	if s == nil {
		return nil
	}
	var one T
	return unix.Munmap(unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(s))), len(s)*int(unsafe.Sizeof(one))))
}
