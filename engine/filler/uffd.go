package filler

import (
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// include/uapi/linux/userfaultfd.h
const (
	uffdioAPI      = 0xc018aa3f
	uffdioRegister = 0xc020aa00
	uffdioWake     = 0x8010aa02
	uffdioCopy     = 0xc028aa03
	uffdioZeropage = 0xc020aa04

	apiVersion      = 0xaa
	registerMissing = 1

	eventPagefault = 0x12
	eventFork      = 0x13
	eventRemap     = 0x14
	eventRemove    = 0x15
	eventUnmap     = 0x16

	msgSize = 32

	// The features that CRIU requests (NEED_UFFD_API_FEATURES in criu/uffd.c): fork, remap, remove, unmap.
	criuFeatures = 1<<1 | 1<<2 | 1<<3 | 1<<6
)

func ioctl(fd int, request uintptr, arg unsafe.Pointer) error {
	if _, _, e := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(arg)); e != 0 {
		return e
	}
	return nil
}

// putPages copies data to addr through a userfaultfd and returns the bytes copied. A short count comes with an error.
func putPages(fd int, addr uint64, data []byte) (done uint64, err error) {
	for done < uint64(len(data)) {
		arg := struct {
			dst    uint64
			src    *byte
			length uint64
			mode   uint64
			copied int64
		}{dst: addr + done, src: &data[done], length: uint64(len(data)) - done}
		err := ioctl(fd, uffdioCopy, unsafe.Pointer(&arg))
		switch {
		case err == nil:
			return uint64(len(data)), nil
		case arg.copied > 0: // partial copy (EAGAIN); the retry reports the cause
			done += uint64(arg.copied)
		default:
			return done, err
		}
	}
	return done, nil
}

// putZeros is like putPages, with n bytes of zeros.
func putZeros(fd int, addr, n uint64) (done uint64, err error) {
	for done < n {
		arg := struct {
			start, length, mode uint64
			zeroed              int64
		}{start: addr + done, length: n - done}
		err := ioctl(fd, uffdioZeropage, unsafe.Pointer(&arg))
		switch {
		case err == nil:
			return n, nil
		case arg.zeroed > 0:
			done += uint64(arg.zeroed)
		default:
			return done, err
		}
	}
	return done, nil
}

// wake resumes the threads that wait for the page at addr.
func wake(fd int, addr uint64) error {
	arg := [2]uint64{addr, image.PageSize}
	return ioctl(fd, uffdioWake, unsafe.Pointer(&arg))
}

// Available returns an error if this host cannot fill memory lazily. It creates a userfaultfd as CRIU does and fills
// one data page and one zero page through it.
func Available() error {
	mem, err := unix.Mmap(-1, 0, 2*image.PageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return fmt.Errorf("map memory: %w", err)
	}
	defer unix.Munmap(mem) // must run after the userfaultfd is closed, or it blocks on its own event
	fd, _, e := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|unix.O_NONBLOCK, 0, 0)
	switch {
	case e == unix.ENOSYS:
		return errors.New("the kernel has no userfaultfd (CONFIG_USERFAULTFD)")
	case e == unix.EPERM:
		return errors.New("a userfaultfd that serves the kernel's own accesses is forbidden here (it takes CAP_SYS_PTRACE, or vm.unprivileged_userfaultfd = 1)")
	case e != 0:
		return fmt.Errorf("no userfaultfd can be made: %w", e)
	}
	defer unix.Close(int(fd))
	api := [3]uint64{apiVersion, criuFeatures}
	if err := ioctl(int(fd), uffdioAPI, unsafe.Pointer(&api)); err != nil {
		return fmt.Errorf("userfaultfd does not report fork, mremap and munmap here (Linux 4.11, CAP_SYS_PTRACE): %w", err)
	}
	return tryPut(int(fd), mem)
}

// tryPut puts two pages into this process's own memory.
func tryPut(fd int, mem []byte) error {
	at := uint64(uintptr(unsafe.Pointer(&mem[0])))
	reg := [4]uint64{at, uint64(len(mem)), registerMissing, 0}
	if err := ioctl(fd, uffdioRegister, unsafe.Pointer(&reg)); err != nil {
		return fmt.Errorf("userfaultfd does not take private anonymous memory: %w", err)
	}
	page := make([]byte, image.PageSize)
	page[0] = 1
	if _, err := putPages(fd, at, page); err != nil {
		return fmt.Errorf("userfaultfd does not put a page in place: %w", err)
	}
	if _, err := putZeros(fd, at+image.PageSize, image.PageSize); err != nil {
		return fmt.Errorf("userfaultfd does not put zeros in place: %w", err)
	}
	if mem[0] != 1 || mem[image.PageSize] != 0 {
		return errors.New("userfaultfd filled pages with the wrong content")
	}
	return nil
}

// unpolled takes over a new userfaultfd as a file that Go's poller does not watch. os.NewFile hands every non-blocking
// descriptor to the poller, so the userfaultfd blocks for that moment: nobody else may be reading it yet.
func unpolled(fd int) (*os.File, error) {
	err := unix.SetNonblock(fd, false)
	file := os.NewFile(uintptr(fd), "userfaultfd")
	if err = errors.Join(err, unix.SetNonblock(fd, true)); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

func errMissing(addr uint64) error {
	return fmt.Errorf("page %#x is missing from the copied memory", addr)
}

// explain adds the likely cause to the error of a userfaultfd ioctl.
func explain(err error, addr uint64) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, unix.ENOENT):
		return fmt.Errorf("page %#x has no place: CRIU did not register its mapping: %w", addr, err)
	case errors.Is(err, unix.EEXIST):
		return fmt.Errorf("page %#x is there already, but drover did not fill it: %w", addr, err)
	case errors.Is(err, unix.ESRCH):
		return fmt.Errorf("the process ended: %w", err)
	}
	return fmt.Errorf("put page %#x in place: %w", addr, err)
}
