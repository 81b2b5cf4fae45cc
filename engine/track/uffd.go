package track

import (
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/inject"
	"drover/internal/linux/oldkernel"
)

// include/uapi/linux/userfaultfd.h
const (
	uffdioAPI        = 0xc018aa3f
	uffdioRegister   = 0xc020aa00
	uffdAPIVersion   = 0xaa
	uffdWriteProtect = 1 << 1 // UFFDIO_REGISTER_MODE_WP
	uffdUserModeOnly = 1
	// Asynchronous write protection for all kinds of memory: the kernel records the first write and allows it.
	uffdFeatures = 1<<15 /* WP_ASYNC */ | 1<<13 /* WP_UNPOPULATED */ | 1<<12 /* WP_HUGETLBFS_SHMEM */
)

// enable negotiates the features of a new userfaultfd.
func enable(uffd int) error {
	api := [3]uint64{uffdAPIVersion, uffdFeatures, 0}
	return ioctl(uffd, uffdioAPI, unsafe.Pointer(&api))
}

// register registers the mappings in [start, end) for write protection. It is idempotent.
func register(uffd int, start, end uint64) error {
	arg := [4]uint64{start, end - start, uffdWriteProtect, 0}
	return ioctl(uffd, uffdioRegister, unsafe.Pointer(&arg))
}

func ioctl(fd int, request uintptr, arg unsafe.Pointer) error {
	if _, _, e := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(arg)); e != 0 {
		return e
	}
	return nil
}

// ProbeWP returns an error if the wp tracker cannot work on this machine. It tests tracking on a page of this process.
// It cannot tell whether a tree may be traced; processes that cannot be traced are hashed.
func ProbeWP() error {
	if !inject.Supported {
		return inject.ErrMachine
	}
	if oldkernel.Lacks(6, 12) {
		return ErrNoWatching
	}
	fd, _, e := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|unix.O_NONBLOCK|uffdUserModeOnly, 0, 0)
	if e != 0 {
		return fmt.Errorf("make a userfaultfd: %w", e)
	}
	defer unix.Close(int(fd))
	if err := enable(int(fd)); err != nil {
		return fmt.Errorf("userfaultfd without asynchronous write protection (Linux 6.7): %w", err)
	}
	return probeWatching(int(fd))
}

// tableBytes is the memory that one page table maps.
const tableBytes = 512 * image.PageSize

// probeWatching checks that each write is reported once, and that a remapped page counts as written, whether the kernel
// moves its entry or its whole page table. Before Linux 6.12.11 such a page could stay marked as unwritten and be missed.
func probeWatching(uffd int) error {
	all, err := unix.Mmap(-1, 0, 4*tableBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return fmt.Errorf("map pages: %w", err)
	}
	defer unix.Munmap(all)
	_ = unix.Madvise(all, unix.MADV_NOHUGEPAGE) // a kernel without huge pages refuses
	b := all[-uintptr(unsafe.Pointer(&all[0]))%tableBytes:]
	start := uint64(uintptr(unsafe.Pointer(&b[0])))
	p, err := openProcess(unix.Getpid())
	if err != nil {
		return fmt.Errorf("open own memory: %w", err)
	}
	defer p.close()
	for _, c := range []struct {
		at, size uint64 // the range to register and scan
		act      func() // runs before the scan
		want     int
	}{
		{0, image.PageSize, func() { b[0]++ }, 1},
		{0, image.PageSize, func() {}, 0},
		{0, image.PageSize, func() { b[0]++ }, 1},
		{2 * image.PageSize, image.PageSize, func() { move(start, start+2*image.PageSize, image.PageSize) }, 1},
		{tableBytes, tableBytes, func() { b[tableBytes]++ }, 1},
		{2 * tableBytes, tableBytes, func() { move(start+tableBytes, start+2*tableBytes, tableBytes) }, 1},
	} {
		c.act()
		from, found := start+c.at, 0
		if err := register(uffd, from, from+c.size); err != nil {
			return fmt.Errorf("register a page for write protection: %w", err)
		}
		if err := p.scan(from, from+c.size, written, func(region) error { found++; return nil }); err != nil {
			return fmt.Errorf("PAGEMAP_SCAN: %w", err)
		}
		if found != c.want {
			return errors.New("PAGEMAP_SCAN reports written pages incorrectly")
		}
	}
	return nil
}

// move moves pages of this process. The old address stays mapped: another thread could map memory into a hole, and
// would lose it when the probe unmaps its pages.
func move(from, to, size uint64) {
	const how = unix.MREMAP_MAYMOVE | unix.MREMAP_FIXED | unix.MREMAP_DONTUNMAP
	_, _, _ = unix.Syscall6(unix.SYS_MREMAP, uintptr(from), uintptr(size), uintptr(size), how, uintptr(to), 0)
}
