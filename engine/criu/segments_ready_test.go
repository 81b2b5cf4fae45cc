package criu

import (
	"errors"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/sysv"
)

// TestOnlySegmentsThatAreStillTheTreesAreTakenAsTheyAre: a tree may replace a segment while its memory is copied.
func TestOnlySegmentsThatAreStillTheTreesAreTakenAsTheyAre(t *testing.T) {
	const size = 2 * image.PageSize
	same := image.Segment{ID: 1, Key: 11, Size: size, UID: 7, GID: 8, Mode: 0o640}
	wanted := []image.Segment{
		same,
		{ID: 2, Key: 99, Size: size},     // has another key
		{ID: 3, Key: 13, Size: 2 * size}, // has another size
		{ID: 4, Key: 14, Size: size},     // comes in the images
	}
	s := &segments{files: map[uint64]*os.File{1: os.Stdin, 2: os.Stdin, 3: os.Stdin}}
	defer s.detach()
	var ready []image.Segment
	var left []sysv.Segment
	err := onDoomedThread([]func() error{leaveIPC, func() (err error) {
		for id := 1; id <= 5; id++ {
			memory, err := sysv.Make(sysv.Segment{ID: id, Key: int32(10 + id), Size: size})
			if err != nil {
				return err
			}
			if err := unix.SysvShmDetach(memory); err != nil {
				return err
			}
		}
		ready, err = s.keepOnly(wanted)
		var listed error
		left, listed = sysv.List()
		return errors.Join(err, listed)
	}})
	if err != nil || !slices.Equal(ready, []image.Segment{same}) || len(s.files) != 2 || s.files[1] != nil {
		t.Fatalf("ready are %+v, to copy %v: %v", ready, s.files, err)
	}
	if len(left) != 1 || left[0].ID != 1 || left[0].UID != 7 || left[0].GID != 8 || left[0].Mode != 0o640 {
		t.Errorf("the namespace has %+v", left)
	}
}
