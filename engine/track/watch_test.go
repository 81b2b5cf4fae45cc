//go:build amd64

package track

import (
	"errors"
	"os"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// The program's mremap fails if its mapping has been split.
func TestANeighbourThatHasGrownIsNotSplit(t *testing.T) {
	const page, pages = image.PageSize, 64
	for _, grown := range []uintptr{3, 40} { // a little, and beyond the middle of the gap
		area, err := unix.MmapPtr(-1, 0, nil, pages*page, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_ANONYMOUS)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.MunmapPtr(area, pages*page)
		private := unsafe.Add(area, (pages-1)*page)
		_, err = unix.MmapPtr(-1, 0, private, page, unix.PROT_READ, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_FIXED)
		fd, _, errno := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|uffdUserModeOnly, 0, 0)
		w := &watch{pidfd: -1}
		w.uffd.FD = int(fd)
		defer w.close()
		if err != nil || errno != 0 {
			t.Fatal(err, errno)
		}
		w.process, err = openProcess(os.Getpid())
		if err := errors.Join(err, enable(w.uffd.FD), unix.MunmapPtr(unsafe.Add(area, grown*page), (pages-1-grown)*page)); err != nil {
			t.Fatal(err)
		}
		start, at := uint64(uintptr(area)), uint64(uintptr(private))
		w.register(stretch{span{start + page, at + page}, []mapping{{start: at, end: at + page, perm: "r--p"}}}) // listed when it had one page
		maps, err := w.process.maps()
		if w.unregistered(at) || err != nil {
			t.Errorf("the private mapping is not registered: %v", err)
		}
		for _, m := range maps {
			if m.start == start && m.end != start+uint64(grown)*page {
				t.Errorf("the shared mapping of %d pages ends after %d", grown, (m.end-start)/page)
			}
		}
	}
}
