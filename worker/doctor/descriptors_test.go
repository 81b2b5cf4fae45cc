package doctor

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"drover/worker/doctor/check"
)

func TestADescriptorWithManyLocksIsNotReadWhole(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "locked"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for i := range int64(1000) {
		if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK, Start: 2 * i, Len: 1}); err != nil {
			t.Fatal(err)
		}
	}
	info := check.FDInfo(os.Getpid(), strconv.Itoa(int(f.Fd())))
	if len(info) > 16<<10 || !locksIn(info) || !check.IsWritable(check.FlagsIn(info)) {
		t.Errorf("%d bytes are read; a lock is seen: %v; it may be written: %v", len(info), locksIn(info), check.IsWritable(check.FlagsIn(info)))
	}
}
