package shm

import (
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	"drover/worker/files"
	"drover/worker/files/mirror"
)

// control returns a control segment of PostgreSQL 17 that lists these handles with their counts of references.
func control(items ...[2]uint32) []byte {
	const most, each = 8, 40
	b := make([]byte, 16+most*each)
	for i, word := range []uint32{0x9a503d32, uint32(len(items)), most} {
		binary.NativeEndian.PutUint32(b[4*i:], word)
	}
	for i, item := range items {
		binary.NativeEndian.PutUint32(b[16+i*each:], item[0])
		binary.NativeEndian.PutUint32(b[20+i*each:], item[1])
	}
	return b
}

func TestATreeHasTheFilesThatItWritesAndThoseThatPostgreSQLLists(t *testing.T) {
	first := uint32(os.Getpid()) << 8 // the names are of this process alone
	name := func(n uint32) string { return fmt.Sprint("/dev/shm/PostgreSQL.", first+n) }
	const mapped, pinned, freed, written, read, closed = 0, 1, 2, 3, 4, 5
	for n := range uint32(closed + 1) {
		if err := os.WriteFile(name(n), control([2]uint32{first + pinned, 2}, [2]uint32{first + freed, 0}), 0o600); err != nil {
			t.Fatal(err)
		}
		defer os.Remove(name(n))
	}
	for n, flag := range map[uint32]int{mapped: os.O_RDWR, written: os.O_WRONLY, read: os.O_RDONLY} {
		f, err := os.OpenFile(name(n), flag, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if n == mapped {
			memory, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
			if f.Close(); err != nil {
				t.Fatal(err)
			}
			defer unix.Munmap(memory)
		}
	}
	all := filesOf(workload.Spec{}, []int{os.Getpid()})
	var paths []string
	for _, f := range all {
		paths = append(paths, f.Path)
	}
	if want := slices.Sorted(slices.Values([]string{name(mapped), name(pinned), name(written)})); !slices.Equal(paths, want) {
		t.Fatalf("it has %q, not %q", paths, want)
	}

	if err := removeFiles(all); err != nil {
		t.Fatal(err)
	}
	for n := range uint32(closed + 1) {
		if _, there := fileAt(name(n)); there == (n == pinned) { // the others are in use, or not the tree's
			t.Errorf("file %d is there: %v", n, there)
		}
	}
}

// CRIU links a file while the first pass of a freeze runs, perhaps between the choice of names and the listing.
func TestANameThatOnePassHasLeftOutComesWithTheNext(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	for _, name := range []string{"sem.a", "link_remap.1"} {
		if err := os.WriteFile(from+"/"+name, []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(50 * time.Millisecond) //nolint:forbidigo // a directory this old would show any further change in its time
	sender := files.NewSender(slog.New(slog.DiscardHandler))
	defer sender.Close()
	pass := func(when mirror.When, all ...File) {
		t.Helper()
		list := Dirs(all)
		list[0].Host = from
		err := files.Pipe(func(out io.Writer) error {
			_, err := sender.Pass(t.Context(), list, func() []int { return nil }, mirror.PassOptions{When: when, Last: when == mirror.Again}, out)
			return err
		}, func(in io.Reader) error {
			return mirror.Apply(t.Context(), in, func(mirror.Copy) (mirror.Volume, error) { return files.Dir{Host: to}.OpenCopy() })
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	pass(mirror.Still, File{Path: Dir + "/sem.a"})
	pass(mirror.Again, File{Path: Dir + "/sem.a"}, File{Path: Dir + "/link_remap.1"})
	if got, err := os.ReadFile(to + "/link_remap.1"); string(got) != "link_remap.1" {
		t.Errorf("the copy has %q: %v", got, err)
	}
}
