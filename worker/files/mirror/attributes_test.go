package mirror

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/thread"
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

// Without CAP_FSETID the kernel leaves the bit out and says nothing.
func TestASetGroupIDBitIsKeptOrRefused(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tool")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	dir, err := os.Open(filepath.Dir(file))
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	set := func() error {
		a := &Attributes{Mode: unix.S_IFREG | unix.S_ISGID | 0o750, GID: 4}
		return a.setOn(spot{int(dir.Fd()), "tool"})
	}
	if err := set(); err != nil {
		t.Error(err)
	}
	dropFSETID := func() error {
		head := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		var data [2]unix.CapUserData
		if err := unix.Capget(&head, &data[0]); err != nil {
			return err
		}
		data[0].Effective &^= 1 << unix.CAP_FSETID
		return unix.Capset(&head, &data[0])
	}
	if err := thread.Doomed(dropFSETID, set); errs.NextOf(err) != "give the worker CAP_FSETID" {
		t.Errorf("without the capability: %v", err)
	}
}
