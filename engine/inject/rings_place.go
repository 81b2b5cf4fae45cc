package inject

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/conns"
	"drover/engine/image"
	"drover/engine/iouring"
	"drover/internal/linux/proc"
)

// The kernel maps a ring only at an address of its own choice, and does not move it (io_uring_get_unmapped_area). So all
// gaps of the address space are filled for a moment, which leaves it one choice.

// whileFull calls f while the process has no free address below its highest mapping.
func (r *runner) whileFull(f func() error) error {
	gaps, err := gapsOf(r.t.tid)
	if err != nil {
		return err
	}
	var fill, free []conns.Call
	for _, g := range gaps {
		const flags = unix.MAP_PRIVATE | unix.MAP_ANONYMOUS | unix.MAP_NORESERVE | unix.MAP_FIXED_NOREPLACE
		fill = append(fill, conns.Call{Number: unix.SYS_MMAP, Args: [4]uint64{g.Start, g.End - g.Start, unix.PROT_NONE, flags}})
		free = append(free, conns.Call{Number: unix.SYS_MUNMAP, Args: [4]uint64{g.Start, g.End - g.Start}})
	}
	if err := r.runAll(fill); err != nil {
		return fmt.Errorf("fill its address space: %w", err)
	}
	if err := f(); err != nil {
		return err
	}
	return r.runAll(free)
}

func (r *runner) runAll(calls []conns.Call) error {
	for some := range slices.Chunk(calls, conns.MostCalls) {
		if err := conns.RunAll(r, some, nil); err != nil {
			return err
		}
	}
	return nil
}

// gapsOf returns the unmapped ranges of a process, below its highest mapping.
func gapsOf(pid int) (gaps []image.Range, err error) {
	text, err := os.ReadFile("/proc/sys/vm/mmap_min_addr")
	if err != nil {
		return nil, err
	}
	lowest, _ := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64) // the kernel writes a number
	from := max(lowest+image.PageSize-1, image.PageSize) &^ (image.PageSize - 1)
	err = proc.EachMapping(pid, func(m proc.Mapping) {
		if m.Start > from && m.Path != "[vsyscall]" {
			gaps = append(gaps, image.Range{Start: from, End: m.Start})
		}
		from = max(from, m.End)
	})
	return gaps, err
}

// mapRing replaces the placeholder of a mapping. Call it in whileFull.
func (r *runner) mapRing(fd int, m iouring.Mapping) error {
	size, protection := m.End-m.Start, uint64(unix.PROT_READ)
	if m.Writable {
		protection |= unix.PROT_WRITE
	}
	if _, err := r.t.call(unix.SYS_MUNMAP, m.Start, size); err != nil {
		return err
	}
	at, err := r.t.call(unix.SYS_MMAP, 0, size, protection, unix.MAP_SHARED, uint64(fd), m.Offset)
	switch {
	case err != nil:
		return err
	case uint64(at) != m.Start:
		return fmt.Errorf("the kernel has mapped it at %#x instead of %#x", at, m.Start)
	case m.DontFork:
		_, err = r.t.call(unix.SYS_MADVISE, m.Start, size, unix.MADV_DONTFORK)
	}
	return err
}
