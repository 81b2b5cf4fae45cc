package osfile

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/model/reason"
)

func TestADiskIsFullWithoutSpaceOrWithoutInodes(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	runtime.LockOSThread() // the thread ends with the test, and its mounts with it
	must(unix.Unshare(unix.CLONE_NEWNS))
	must(unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	must(unix.Mount("tmpfs", dir, "tmpfs", 0, "size=4m,nr_inodes=100"))
	defer func() { must(unix.Unmount(dir, 0)) }()

	big := filepath.Join(dir, "big")
	for size, full := range map[int]bool{0: false, 4 << 20 * 95 / 100: false, 4 << 20 * 99 / 100: true} {
		if must(os.WriteFile(big, make([]byte, size), 0o600)); DiskIsFull(dir) != full {
			t.Errorf("with %d bytes on it, full is %t", size, !full)
		}
	}
	must(os.Remove(big))
	for i := range 98 {
		must(os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), nil, 0o600))
	}
	if !DiskIsFull(dir) {
		t.Error("with one inode left, it is not full")
	}
}

func TestTheAdviceForAFullDiskWorksAsPrinted(t *testing.T) {
	if why := DiskProblem("/var/my state", "it stops"); why.Code != reason.DiskFull || !strings.Contains(why.Command, "df -i '/var/my state'") {
		t.Errorf("the problem is %+v", why)
	}
}
