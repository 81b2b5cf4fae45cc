package mirror

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestALeasedFileIsCopiedAndItsHolderNoticesNothing(t *testing.T) {
	p := dirPair(t)
	p.pids = []int{os.Getpid()}
	f, err := os.Create(filepath.Join(p.from, "leased"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	const size, offset = 16 * chunk, 7
	want := make([]byte, size)
	f.Truncate(size)
	f.Seek(offset, io.SeekStart)
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		t.Fatal(err)
	}
	for i, when := range []When{Running, Running, Still, Again} {
		if when != Again {
			at := int64(i*3*chunk + 100)
			copy(want[at:], "written")
			f.WriteAt([]byte("written"), at)
		}
		p.pass(when)
		lease, _ := unix.FcntlInt(f.Fd(), unix.F_GETLEASE, 0)
		if at, _ := f.Seek(0, io.SeekCurrent); lease != unix.F_WRLCK || at != offset {
			t.Fatalf("after pass %d the holder has lease %d and offset %d", i, lease, at)
		}
	}
	copied := filepath.Join(p.to, "leased")
	if got, err := os.ReadFile(copied); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the copy differs: %v", err)
	}
	var st unix.Stat_t
	if unix.Stat(copied, &st); st.Blocks*512 > size/2 {
		t.Errorf("the copy takes %d bytes: its holes were filled", st.Blocks*512)
	}

	// Nothing of the mirror's keeps the lease alive.
	f.Close()
	again, err := os.OpenFile(f.Name(), os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	again.Close()
}
