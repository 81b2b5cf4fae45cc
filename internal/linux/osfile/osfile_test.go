package osfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestADuplicateOutlivesItsOriginal(t *testing.T) {
	f, err := InMemory("test")
	must(t, err)
	must(t, Set(Path(f), "kept"))
	second, err := Duplicate(f)
	must(t, err)
	defer second.Close()
	f.Close()
	if text, err := os.ReadFile(Path(second)); err != nil || string(text) != "kept" {
		t.Errorf("it has %q, %v", text, err)
	}
	if Control(f, func(int) error { return nil }) == nil {
		t.Error("a closed file has a descriptor")
	}
}

func TestNoDescriptorSurvivesAnExec(t *testing.T) {
	a, b, err := SocketPair(unix.SOCK_STREAM, "test")
	must(t, err)
	memory, err := InMemory("test")
	must(t, err)
	second, err := Duplicate(a)
	must(t, err)
	taken, err := DuplicateFrom(os.Getpid(), int(a.Fd()))
	must(t, err)
	all := []*os.File{a, b, memory, second, os.NewFile(uintptr(taken), "test")}
	defer CloseAll(all)
	for i, f := range all {
		if flags, err := unix.FcntlInt(f.Fd(), unix.F_GETFD, 0); err != nil || flags&unix.FD_CLOEXEC == 0 {
			t.Errorf("file %d has the flags %#x, %v", i, flags, err)
		}
	}
}

func TestSetCreatesNoFile(t *testing.T) {
	if err := Set(filepath.Join(t.TempDir(), "cpu.max"), "max"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}
