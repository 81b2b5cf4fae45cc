package bpf

import (
	"maps"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestEachDescriptorIsReadOnceAndNoneIsHeld(t *testing.T) {
	l, file := NewLayout(Descriptors)
	references, one := file.Field("file", "f_ref", "f_count"), uint64(1)
	if l.Has("file", "f_ref") {
		one = 0
	}
	r, err := l.Load()
	if err != nil {
		t.Fatal(err)
	}
	want := map[int]bool{}                      // whether it closes on exec
	for i := range 2*len(chunk{})/r.words + 1 { // so the table ends at each place of a read
		fd, err := unix.Eventfd(0, i%2*unix.EFD_CLOEXEC)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { unix.Close(fd) })
		want[fd] = i%2 == 1
		got, last := make(map[int]bool, len(want)), -1
		err = r.Each(os.Getpid(), func(d Record) {
			if d.FD() <= last {
				t.Fatalf("descriptor %d follows %d", d.FD(), last)
			}
			last = d.FD()
			if _, ours := want[last]; ours && references.Of(d) == one {
				got[last] = d.CloseOnExec()
			}
		})
		if err != nil || !maps.Equal(got, want) {
			t.Fatalf("%d of %d descriptors were read with one reference, or their flags differ: %v", len(got), len(want), err)
		}
	}
}
