package filelock

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

func self() []int { return []int{os.Getpid()} }

// leased returns a file with content, open with these flags and with a write lease.
func leased(t *testing.T, flags int) *os.File {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte("content"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, flags, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		t.Fatal(err)
	}
	return f
}

func isWhole(f *os.File) bool {
	lease, _ := unix.FcntlInt(f.Fd(), unix.F_GETLEASE, 0)
	return lease == unix.F_WRLCK
}

func TestLocksAreToldApart(t *testing.T) {
	for line, want := range map[string]Held{
		"FLOCK  ADVISORY  READ":  {},
		"POSIX  ADVISORY  WRITE": {Exclusive: true},
		"OFDLCK ADVISORY  WRITE": {Exclusive: true},
		"LEASE  ACTIVE    READ":  {},
		"LEASE  ACTIVE    WRITE": {Exclusive: true, Lease: true},
		"LEASE  BREAKING  READ":  {Exclusive: true, Lease: true},
	} {
		want.Flags = unix.O_RDWR
		if got := Parse(strings.NewReader("pos:\t0\nflags:\t02\nlock:\t1: " + line + " 17 fe:00:12 0 EOF\n")); got != want {
			t.Errorf("%s: got %+v, want %+v", line, got, want)
		}
	}
}

func TestALeasedFileIsReadThroughItsHolder(t *testing.T) {
	for name, pids := range map[string]func() []int{"a tree": self, "the host": Holders} {
		holder := leased(t, os.O_RDWR|unix.O_NONBLOCK)
		f, err := Sparing(pids).Open(holder.Name())
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got := make([]byte, 7)
		f.ReadAt(got, 0)
		flags, _ := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0)
		f.Close()
		if !f.Shared || string(got) != "content" || !isWhole(holder) || flags&unix.O_NONBLOCK == 0 {
			t.Errorf("%s: borrowed %v, read %q, lease whole %v, flags %o", name, f.Shared, got, isWhole(holder), flags)
		}
	}
}

func TestALeasedFileThatCannotBeReadIsLeftAlone(t *testing.T) {
	holder := leased(t, os.O_WRONLY)
	if _, err := Sparing(self).Open(holder.Name()); errs.KindOf(err) != errs.Refused || !isWhole(holder) {
		t.Errorf("got %v, lease whole %v", err, isWhole(holder))
	}
}

func TestAFifoIsNotOpened(t *testing.T) {
	path := filepath.Join(t.TempDir(), "fifo")
	if err := unix.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Sparing(self).Open(path); !errors.Is(err, ErrIrregular) {
		t.Errorf("got %v", err)
	}
}

func TestALeaseThatCRIUWouldBreakIsNamed(t *testing.T) {
	f := leased(t, os.O_RDWR)
	why := func() string {
		all := Leases(self())
		if len(all) != 1 {
			t.Fatalf("leases: %+v", all)
		}
		return all[0].Undumpable(self())
	}
	if got := why(); got != "" {
		t.Errorf("a plain file: %s", got)
	}
	memory, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil || why() == "" {
		t.Errorf("a mapped file is let pass (%v)", err)
	}
	unix.Munmap(memory)
	if os.Remove(f.Name()); why() == "" {
		t.Error("a deleted file is let pass")
	}
}
