package track

import (
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// The probe runs inside the worker, where Go's runtime maps memory at any time.
func TestTheProbeUnmapsOnlyItsOwnMemory(t *testing.T) {
	if err := ProbeWP(); err != nil {
		t.Logf("the probe ends early on this kernel: %v", err)
	}
	probed := make(chan struct{})
	go func() {
		defer close(probed)
		for range 2000 {
			_ = ProbeWP()
		}
	}()
	defer func() { <-probed }()
	var pages [64][]byte
	free := func(b []byte) {
		if b == nil {
			return
		}
		if err := unix.Madvise(b, unix.MADV_NORMAL); err != nil {
			t.Errorf("a page of the test's is unmapped: %v", err)
		} else if err := unix.Munmap(b); err != nil {
			t.Errorf("a page of the test's was given out twice: %v", err)
		}
	}
	for i := 0; !t.Failed(); i = (i + 1) % len(pages) {
		select {
		case <-probed:
			for _, b := range pages {
				free(b)
			}
			return
		default:
		}
		b, err := unix.Mmap(-1, 0, image.PageSize, unix.PROT_READ, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
		if err != nil {
			t.Fatal(err)
		}
		free(pages[i])
		pages[i] = b
	}
}
