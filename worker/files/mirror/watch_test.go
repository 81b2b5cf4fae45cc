package mirror

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestFilesInMemoryAreReadAgainIfSomebodyCouldWriteThem: on a tmpfs a write through memory leaves no time.
func TestFilesInMemoryAreReadAgainIfSomebodyCouldWriteThem(t *testing.T) {
	dir := t.TempDir()
	mount(t, "-t", "tmpfs", "drover-test", dir)
	for _, d := range []string{"/from", "/to"} {
		if err := os.Mkdir(dir+d, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	p := newPair(t, dir+"/from", dir+"/to")
	p.pids = []int{os.Getpid()}
	p.watched()
	p.sh("for i in 1 2 3; do head -c 1000000 /dev/urandom > $i; done")
	kept, err := os.OpenFile(p.from+"/1", os.O_WRONLY, 0) // which cannot be mapped
	if err != nil {
		t.Fatal(err)
	}
	defer kept.Close()
	p.pass(Running)
	time.Sleep(settledAfter + coarsest) //nolint:forbidigo // the age of a file: then their times alone would not have them read again
	p.pass(Running)

	writes := func(name string, at int) {
		t.Helper()
		f, err := os.OpenFile(p.from+"/"+name, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		m, err := unix.Mmap(int(f.Fd()), 0, 1000000, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		if err != nil {
			t.Fatal(err)
		}
		m[at]++
		if err := unix.Munmap(m); err != nil {
			t.Fatal(err)
		}
	}
	const one = 1000000
	for _, step := range []struct {
		what string
		do   func()
		read int64
	}{
		{"nothing", func() {}, 0},
		{"a write through memory", func() { writes("2", 5000) }, one},
		{"nothing again", func() {}, 0},
		{"two of them", func() { writes("1", 0); writes("3", 999999) }, 2 * one},
		{"more than the kernel keeps", func() { closeMany(t, dir) }, 3 * one},
	} {
		step.do()
		for _, when := range []When{Still, Running} {
			if found := p.pass(when); found.Looked != step.read {
				t.Errorf("%s: %d bytes were read, want %d", step.what, found.Looked, step.read)
			}
			if when == Still {
				p.equal(step.what)
			}
			step.read = 0
		}
	}
	writes("2", 7)
	if p.pass(Again); len(p.differences()) > 0 {
		t.Error("a file that was closed late was not read again")
	}
}

// closeMany closes more files that could have been written than the kernel tells of.
func closeMany(t *testing.T, dir string) {
	t.Helper()
	b, err := os.ReadFile("/proc/sys/fs/fanotify/max_queued_events")
	if err != nil {
		t.Fatal(err)
	}
	most, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil {
		t.Fatal(err)
	}
	for range most + 1 {
		f, err := os.Create(dir + "/many")
		if err == nil {
			err = errors.Join(f.Close(), os.Remove(dir+"/many"))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
