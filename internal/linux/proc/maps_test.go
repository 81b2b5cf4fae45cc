package proc

import (
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAProcessesMappingsAreFound(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a file\nof two lines")
	if err := os.WriteFile(path, make([]byte, 4096), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b, err := unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(b)
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		t.Fatal(err)
	}
	found := 0
	err = EachMapping(os.Getpid(), func(m Mapping) {
		if m.Path == path && m.Inode == st.Ino && m.WritesFile() {
			found++
			if _, err := os.Lstat("/proc/self/map_files/" + m.Span()); err != nil {
				t.Error(err)
			}
		}
	})
	if err != nil || found != 1 {
		t.Errorf("found it %d times, %v", found, err)
	}
}

// many gives lines without an end, up to n.
type many struct {
	n    int
	line string
	left string
}

func (m *many) Read(b []byte) (int, error) {
	if m.left == "" {
		if m.n--; m.n < 0 {
			return 0, io.EOF
		}
		m.left = m.line
	}
	n := copy(b, m.left)
	m.left = m.left[n:]
	return n, nil
}

func TestManyAndLongLinesTakeLittleMemory(t *testing.T) {
	line := "7f0000000000-7f0000001000 rw-s 00000000 fe:00 12 /" + strings.Repeat("x", 100<<10) + "\n"
	const lines = 1000
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	seen, most := 0, uint64(0)
	err := scan(&many{n: lines, line: line}, parsed(func(m Mapping) bool {
		if seen++; seen%100 == 0 {
			runtime.GC()
			runtime.ReadMemStats(&after)
			most = max(most, after.HeapAlloc)
		}
		return true
	}))
	if err != nil || seen != lines {
		t.Errorf("%d of %d lines, %v", seen, lines, err)
	}
	if grown := int64(most) - int64(before.HeapAlloc); grown > 4<<20 {
		t.Errorf("%d KiB are held", grown>>10)
	}
}

// Two mappings of a python3 with glibc 2.41, as Linux 6.18 tells of them.
const (
	ordinary = `7f1c2a600000-7f1c2a700000 rw-p 00000000 00:00 0
Size:               1024 kB
Rss:                 996 kB
VmFlags: rd wr mr mw me ac
`
	droppable = `7f1c2a7f9000-7f1c2a7fa000 rw-p 00000000 00:00 0
Size:                  4 kB
Rss:                   4 kB
VmFlags: rd wr mr mw me nr wf dd dp
`
)

func TestAKindOfMemoryIsReadFromItsFlags(t *testing.T) {
	for smaps, want := range map[string]bool{"": false, ordinary: false, ordinary + droppable: true, strings.ReplaceAll(droppable, " dp", " dpx"): false} {
		if got, err := flagged(strings.NewReader(smaps), "dp"); got != want || err != nil {
			t.Errorf("%v, %v of\n%s", got, err, smaps)
		}
	}
}
