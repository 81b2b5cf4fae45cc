package transfer

import (
	"errors"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// slab allocates n zeroed, pointer-free values outside the Go heap. Only written pages take memory. The garbage
// collector does not count them, so they do not double the heap's target size. Free a slab with freeSlab.
func slab[T any](n int) ([]T, error) {
	var one T
	// Without MAP_NORESERVE the kernel would count the whole size as committed.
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

// sharedSlab allocates a slab in a memory file that other processes can map. The caller calls freeSlab and closes the
// file.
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

// keepSecret excludes a slab from core dumps and swap, because it holds a tree's memory or its hashes. Pages are locked
// as they are touched. Locking is skipped without permission, which a worker has (CAP_IPC_LOCK).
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

// freeSlab unmaps a whole slab. It accepts nil.
func freeSlab[T any](s []T) error {
	if s == nil {
		return nil
	}
	var one T
	return unix.Munmap(unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(s))), len(s)*int(unsafe.Sizeof(one))))
}
