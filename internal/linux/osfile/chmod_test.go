package osfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAModeIsNeverChangedThroughALink(t *testing.T) {
	for way, chmod := range map[string]func(int, string, uint32) error{"as the kernel can": ChmodNoFollow, "before Linux 6.6": chmodThroughProc} {
		file := filepath.Join(t.TempDir(), "file")
		if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Symlink(file, file+".link"), chmod(unix.AT_FDCWD, file, 0o640)); err != nil {
			t.Fatal(way, err)
		}
		err := chmod(unix.AT_FDCWD, file+".link", 0o777)
		if info, _ := os.Stat(file); !errors.Is(err, unix.ELOOP) || info.Mode() != 0o640 {
			t.Errorf("%s: the mode is %s: %v", way, info.Mode(), err)
		}
	}
}
