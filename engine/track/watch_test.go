//go:build amd64 || arm64

package track

import (
	"errors"
	"os"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/proc"
)

// watchSelf returns a watch of this process.
func watchSelf(t *testing.T) *watch {
	t.Helper()
	fd, _, errno := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|uffdUserModeOnly, 0, 0)
	if errno != 0 {
		t.Fatal(errno)
	}
	w := &watch{pidfd: -1}
	w.uffd.FD = int(fd)
	t.Cleanup(w.close)
	var opened, listed error
	w.process, opened = openProcess(os.Getpid())
	w.layout, listed = proc.OpenLayout(os.Getpid())
	if err := errors.Join(opened, listed, enable(w.uffd.FD)); err != nil {
		t.Fatal(err)
	}
	return w
}

// The program's mremap fails if its mapping has been split.
func TestMappingsThatChangedSinceTheyWereListedAreNotSplit(t *testing.T) {
	const page, pages = image.PageSize, 64
	const private, shared = unix.MAP_PRIVATE, unix.MAP_SHARED
	type now struct{ from, to, kind uint64 }
	// The list had shared mappings up to page 2 and from page 62, and a private one at page 40.
	for name, layout := range map[string][]now{
		"the neighbour has grown":          {{0, 3, shared}, {40, 41, private}, {62, 64, shared}},
		"it has grown over half the gap":   {{0, 30, shared}, {40, 41, private}, {62, 64, shared}},
		"it has grown over the mapping":    {{0, 45, shared}, {62, 64, shared}},
		"private memory fills the gaps":    {{0, 2, shared}, {2, 62, private}, {62, 64, shared}},
		"it has replaced the neighbours":   {{0, 1, shared}, {1, 63, private}, {63, 64, shared}},
		"it is beside one that has grown":  {{0, 3, shared}, {10, 50, private}, {62, 64, shared}},
		"the upper neighbour was replaced": {{0, 2, shared}, {40, 41, private}, {50, 64, shared}},
	} {
		t.Run(name, func(t *testing.T) {
			area, err := unix.MmapPtr(-1, 0, nil, pages*page, unix.PROT_NONE, private|unix.MAP_ANONYMOUS)
			if err != nil {
				t.Fatal(err)
			}
			at := func(n uint64) uint64 { return uint64(uintptr(area)) + n*page }
			w, end := watchSelf(t), uint64(0)
			for _, m := range layout {
				from, size := unsafe.Add(area, m.from*page), uintptr(m.to-m.from)*page
				_, err := unix.MmapPtr(-1, 0, from, size, unix.PROT_READ, int(m.kind)|unix.MAP_ANONYMOUS|unix.MAP_FIXED)
				defer unix.MunmapPtr(from, size)
				if m.from > end {
					err = errors.Join(err, unix.MunmapPtr(unsafe.Add(area, end*page), uintptr(m.from-end)*page))
				}
				if end = m.to; err != nil {
					t.Fatal(err)
				}
			}
			w.register(stretch{span{at(2), at(62)}, []mapping{{start: at(40), end: at(41), perm: "r--p"}}})
			maps, err := w.process.maps()
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range layout {
				if !slices.ContainsFunc(maps, func(is mapping) bool { return is.start == at(m.from) && is.end == at(m.to) }) {
					t.Errorf("pages %d to %d are split", m.from, m.to)
				}
				if w.unregistered(at(m.from)) != (m.kind == shared) {
					t.Errorf("pages %d to %d: only private mappings are to be registered", m.from, m.to)
				}
			}
		})
	}
}
