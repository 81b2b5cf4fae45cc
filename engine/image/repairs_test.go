package image

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

// filesToRepair is an image of files with a timer (1), the path (2) of a FIFO (3), a socket (4) and an eventfd (5).
func filesToRepair() []byte {
	out := imageHead(magicFiles)
	for i, e := range []struct {
		kind  uint64
		field protowire.Number
		inner []uint64
	}{
		{typeTimer, 12, []uint64{4, unix.CLOCK_MONOTONIC, 5, 1, 10, 500}},
		{typeRegular, fieldRegular, []uint64{2, unix.O_RDONLY}},
		{typeFIFO, 17, []uint64{2, 77, 3, 2}},
		{typeInet, 4, []uint64{2, 4711}},
		{typeEventfd, 8, []uint64{2, unix.O_NONBLOCK, 4, 9}},
	} {
		id := uint64(i + 1)
		out = withRecord(out, withText(withNumbers(nil, 1, e.kind, 2, id), e.field, string(withNumbers(nil, append([]uint64{1, id}, e.inner...)...))))
	}
	return out
}

func dirWithFiles(t *testing.T, image []byte) string {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, filesImage), image, 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestARestoreReadsWhatADumpHasAdded(t *testing.T) {
	dir := dirWithFiles(t, filesToRepair())
	want, err := ReadRepairs(dir)
	if err != nil {
		t.Fatal(err)
	}
	want.Timers[0].Spec.Value.Nsec, want.Timers[0].Ticks, want.Timers[0].ReadAt = 300, 4, 1e18
	want.FIFOs[0].Unwritten, want.FIFOs[0].Size = true, 8192
	want.Sockets[0].Options = []SocketOption{{unix.SOL_TCP, unix.TCP_CONGESTION, []byte("reno\x00")}}
	want.Eventfds[0].Semaphore = true
	if err := WriteRepairs(dir, want); err != nil {
		t.Fatal(err)
	}
	got, err := ReadRepairs(dir)
	if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(FIFO{}, "Pipe", "path")); err != nil || diff != "" {
		t.Errorf("%v\n%s", err, diff)
	}
}

func FuzzFragile(f *testing.F) {
	f.Add(filesToRepair())
	f.Fuzz(func(t *testing.T, image []byte) {
		dir := dirWithFiles(t, image)
		all, err := ReadRepairs(dir)
		if err != nil {
			return
		}
		if err := WriteRepairs(dir, all); err == nil {
			if _, err := ReadRepairs(dir); err != nil {
				t.Errorf("what was written cannot be read: %v", err)
			}
		}
	})
}
