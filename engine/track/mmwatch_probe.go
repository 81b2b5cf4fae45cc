package track

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/proc"
)

var errNoBits = errors.New("the kernel has no soft-dirty bits")

// ProbeMMWatch returns an error unless this machine has soft-dirty bits, tells frames, and reports what the bits miss. It tests
// that on pages of this process.
func ProbeMMWatch() error {
	b, err := unix.Mmap(-1, 0, 2*image.PageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return fmt.Errorf("map a page: %w", err)
	}
	defer unix.Munmap(b)
	_ = unix.Madvise(b, unix.MADV_NOHUGEPAGE) // a kernel without huge pages refuses
	f, err := os.Open("/proc/self/pagemap")
	if err != nil {
		return err
	}
	defer f.Close()
	addr := uint64(uintptr(unsafe.Pointer(&b[0])))
	var e [1]proc.PagemapEntry
	if b[0]++; proc.ReadPagemap(f, addr, e[:]) != nil || !e[0].SoftDirty() {
		return errNoBits
	}
	if proc.ZeroPageEntry() == 0 {
		return errors.New("the kernel does not tell the frames of pages: that takes CAP_SYS_ADMIN")
	}
	w, err := OpenMMWatch(os.Getpid())
	if err != nil {
		return err
	}
	defer w.Close()
	if err := w.Clear(func() error { return nil }); err != nil {
		return fmt.Errorf("clear soft-dirty bits: %w", err)
	}
	for _, c := range []struct {
		what string
		at   uint64
		do   func() error
	}{
		{"a write", addr, func() error { return w.Clear(func() error { b[0]++; return nil }) }},
		{"mprotect", addr, func() error { return unix.Mprotect(b[:image.PageSize], unix.PROT_READ) }},
		{"mremap", addr + image.PageSize, func() error {
			const how = unix.MREMAP_MAYMOVE | unix.MREMAP_FIXED | unix.MREMAP_DONTUNMAP // a hole could be taken by another thread
			_, err := unix.MremapPtr(unsafe.Pointer(&b[0]), image.PageSize, unsafe.Pointer(&b[image.PageSize]), image.PageSize, how)
			return err
		}},
	} {
		w.Take()
		if err := c.do(); err != nil {
			return fmt.Errorf("try %s: %w", c.what, err)
		}
		if noted, _ := w.Take(); !slices.Contains(noted, image.Range{Start: c.at, End: c.at + image.PageSize}) {
			return fmt.Errorf("the kernel does not report %s", c.what)
		}
	}
	return nil
}
