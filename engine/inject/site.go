package inject

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// siteSize is the size of the mapping that Foothold creates.
const siteSize = 4096

// NeedsFoothold reports whether a process's first executable mapping keeps CRIU from dumping it. CRIU writes its first
// system calls there with ptrace, which the kernel refuses for a shared read-only mapping such as PHP's JIT buffer. at
// is a free address below that mapping, or 0 if there is none. A process that has exited needs no injection site.
func NeedsFoothold(pid int) (at uint64, needed bool) {
	return findSite(proc.Mappings(pid))
}

// lowest is the lowest address that every program may map (vm.mmap_min_addr).
const lowest = 1 << 16

func findSite(maps iter.Seq[proc.Mapping]) (at uint64, needed bool) {
	end := uint64(lowest)
	for m := range maps {
		if m.Start >= end+3*siteSize { // a page stays free on either side
			at = m.Start - 2*siteSize
		}
		end = m.End
		if m.Executable() {
			return at, m.Shared() && !m.WritesFile()
		}
	}
	return 0, false
}

// Foothold maps a private executable page at an address of the process that pid and pidfd identify. The page is
// permanent and migrates with the process. Foothold fails if the address is in use. Otherwise it behaves like
// Userfaultfd.
func (i *Injector) Foothold(ctx context.Context, pid, pidfd int, at uint64) error {
	_, _, err := i.ask(ctx, request{Pid: pid, Foothold: at}, pidfd)
	return err
}

func mapSite(ctx context.Context, pid, pidfd int, at uint64, a *answer) error {
	err := inThread(ctx, pid, pidfd, func(t *thread) error {
		got, err := t.call(unix.SYS_MMAP, at, siteSize, unix.PROT_READ|unix.PROT_EXEC, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_FIXED_NOREPLACE, ^uint64(0), 0)
		if err == nil && uint64(got) != at {
			err = errors.New("it was mapped elsewhere")
		}
		return err
	}, &a.Stopped)
	if err != nil {
		return fmt.Errorf("map a page of code at %#x in pid %d: %w", at, pid, err)
	}
	return nil
}
