package engine_test

import (
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// pinMemory registers a page as a buffer of io_uring, into which the kernel can then read without a page fault.
func pinMemory() error {
	var params [120]byte // struct io_uring_params
	ring, _, e := unix.Syscall(unix.SYS_IO_URING_SETUP, 1, uintptr(unsafe.Pointer(&params)), 0)
	if e != 0 {
		return e
	}
	page, err := unix.Mmap(-1, 0, image.PageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return err
	}
	const registerBuffers = 0
	buffer := unix.Iovec{Base: &page[0], Len: image.PageSize}
	if _, _, e := unix.Syscall6(unix.SYS_IO_URING_REGISTER, ring, registerBuffers, uintptr(unsafe.Pointer(&buffer)), 1, 0, 0); e != 0 {
		return e
	}
	return nil
}

func TestAProcessWithPinnedMemoryIsHashed(t *testing.T) {
	onHost(t, func() {
		v := startPatient(t, "has pinned memory")
		wp := newWP(v.tree)
		defer wp.Close()
		st, err := wp.Round(t.Context(), func(image.Space, uint64, []byte) error { return nil })
		if must(t, err); st.Tracker != "hash" || !strings.Contains(st.Fallback, "pinned") {
			t.Errorf("%+v", st)
		}
	})
}
