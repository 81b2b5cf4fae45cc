package mirror

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestAWriteThroughAMappingIsFoundThoughItLeavesNoTime: the page is dirty already, so the kernel does not touch the file's times again.
func TestAWriteThroughAMappingIsFoundThoughItLeavesNoTime(t *testing.T) {
	p := dirPair(t)
	p.pids = []int{os.Getpid()}
	f, err := os.Create(filepath.Join(p.from, "table"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Write(make([]byte, 4*4096)); err != nil {
		t.Fatal(err)
	}
	m, err := unix.Mmap(int(f.Fd()), 0, 4*4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Munmap(m) }() // the process ends soon
	m[5000] = 1
	times := func() statKey {
		var e entry
		if err := unix.Fstat(int(f.Fd()), &e.stat); err != nil {
			t.Fatal(err)
		}
		return e.statKey()
	}
	before := times()
	time.Sleep(settledAfter + time.Until(time.Unix(0, before.ctime)) + coarsest) //nolint:forbidigo // the age of a file: then its time alone would not have it read again
	p.pass(Running)
	m[5000] = 2
	if now := times(); now != before {
		t.Logf("here the write has left a time: %v, then %v", before, now)
	}
	p.pass(Still)
	p.equal("after the write")
}

func TestDirectWritesUnderWayAreExpectedWhileATreeRuns(t *testing.T) {
	path := filepath.Join(t.TempDir(), "table")
	fd, err := unix.Open(path, unix.O_CREAT|unix.O_WRONLY|unix.O_DIRECT, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		t.Fatal(err)
	}
	for when, want := range map[When]bool{Running: true, Still: false} {
		w := FindWriters(when, nil, func() []int { return []int{os.Getpid()} })
		if w.files[st.Ino] != want || w.late[st.Ino] {
			t.Errorf("%d: expected %t, after the freeze %t", when, w.files[st.Ino], w.late[st.Ino])
		}
	}
}

// A dump fails, the tree runs on, and the pass that the freeze has begun goes on. What was written since the freeze may still be being written: the next
// freeze reads it again.
func TestWhatWasWrittenSinceAFreezeThatFailedIsReadAgain(t *testing.T) {
	p := dirPair(t)
	f, err := os.Create(filepath.Join(p.from, "table"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	frozen := time.Now()
	if _, err := f.Write(make([]byte, 4096)); err != nil {
		t.Fatal(err)
	}
	m, err := unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Munmap(m) }()
	m[0] = 1
	time.Sleep(settledAfter + coarsest) //nolint:forbidigo // the age of a file
	p.opts(PassOptions{When: Still, Since: frozen})
	m[0] = 2 // leaves no time, as the end of a direct write does not
	p.pass(Still)
	p.equal("after the next freeze")
}
