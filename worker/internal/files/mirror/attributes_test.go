package mirror

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestTheModeOfAFileIsNotSetThroughALink(t *testing.T) {
	outside, link := filepath.Join(t.TempDir(), "outside"), filepath.Join(t.TempDir(), "link")
	if err := errors.Join(os.WriteFile(outside, nil, 0o600), os.Symlink(outside, link)); err != nil {
		t.Fatal(err)
	}
	a := Attributes{Mode: unix.S_IFREG | 0o666, UID: os.Getuid(), GID: os.Getgid()}
	if err := a.setOn(spot{unix.AT_FDCWD, link}); !errors.Is(err, unix.ELOOP) {
		t.Errorf("got %v, want a refusal of the link", err)
	}
	if info, err := os.Stat(outside); err != nil || info.Mode() != 0o600 {
		t.Errorf("the link's target is now %v, %v", info, err)
	}
}
