package socktab

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestASocketIsFoundUnderTheNameThatItWasGivenLater(t *testing.T) {
	for what, c := range map[string]struct {
		change    func(bound, other string) error
		isRenamed bool
	}{
		"left alone":   {func(_, _ string) error { return nil }, false},
		"linked":       {os.Link, false},
		"removed":      {func(bound, _ string) error { return os.Remove(bound) }, false},
		"renamed":      {os.Rename, true},
		"moved as ssh": {func(bound, other string) error { return errors.Join(os.Link(bound, other), os.Remove(bound)) }, true},
	} {
		dir := t.TempDir()
		bound, other, want := filepath.Join(dir, "link", "a"), filepath.Join(dir, "b"), ""
		fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err := errors.Join(err, os.Symlink(dir, filepath.Dir(bound)), unix.Bind(fd, &unix.SockaddrUnix{Name: bound}), unix.Listen(fd, 1), c.change(bound, other)); err != nil {
			t.Fatal(err)
		}
		if c.isRenamed {
			want = other
		}
		if got := Renamed(os.Getpid(), fd); got != want {
			t.Errorf("%s: %q, want %q", what, got, want)
		}
		unix.Close(fd)
	}
}
