package doctor

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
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
	info := fdinfo(os.Getpid(), strconv.Itoa(int(f.Fd())))
	if len(info) > 16<<10 || !locksIn(info) || !isWritable(flagsIn(info)) {
		t.Errorf("%d bytes are read; a lock is seen: %v; it may be written: %v", len(info), locksIn(info), isWritable(flagsIn(info)))
	}
}

func TestAFileThatWasOnlyReadIsNotAskedOfTheTarget(t *testing.T) {
	path := filepath.Join(t.TempDir(), "hostname")
	if err := os.WriteFile(path, []byte("alpha\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	l := newInspection(workload.Spec{})
	if err := l.descriptors(&process{pid: os.Getpid()}); err != nil {
		t.Fatal(err)
	}
	seen, ok := l.files[path]
	if !ok || l.closed(seen) {
		t.Errorf("an open file: seen %t, taken for closed %t", ok, l.closed(seen))
	}
	f.Close()
	if !l.closed(seen) {
		t.Error("a file that was closed is asked of the target")
	}
}
