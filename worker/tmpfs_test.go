package worker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// onDisk makes a directory that is on no tmpfs.
func onDisk(t *testing.T) string {
	t.Helper()
	for _, parent := range []string{os.TempDir(), "/var/tmp", "/var/lib", "."} {
		dir, err := os.MkdirTemp(parent, "drover-agent-")
		if err != nil {
			continue
		}
		t.Cleanup(func() {
			unix.Unmount(dir, unix.MNT_DETACH)
			os.RemoveAll(dir)
		})
		if in, err := inMemory(dir); err == nil && !in {
			return dir
		}
	}
	t.Fatal("no directory on a disk: this test needs one")
	return ""
}

func TestImagesAreKeptInMemoryWhateverTheRunDirectoryIsOn(t *testing.T) {
	dir := onDisk(t)
	release, err := mountImages(dir, 16<<20)
	if err != nil {
		t.Fatal(err)
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil || fs.Type != unix.TMPFS_MAGIC || int64(fs.Blocks)*fs.Bsize != 16<<20 {
		t.Errorf("it is not a tmpfs of 16 MiB: type %#x, %d blocks, %v", fs.Type, fs.Blocks, err)
	}
	if st, err := os.Stat(dir); err != nil || st.Mode().Perm() != 0o700 {
		t.Errorf("others may look: %v, %v", st.Mode(), err)
	}
	again, err := mountImages(dir, 16<<20)
	if err != nil {
		t.Fatal(err)
	}
	if err := again(); err != nil {
		t.Error(err)
	}
	image := filepath.Join(dir, "pages-1.img")
	if err := os.WriteFile(image, []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := release(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(image); err != nil {
		t.Error("what a held migration needs went with the worker")
	}
	os.Remove(image)
	if err := release(); err != nil {
		t.Error(err)
	}
	if in, err := inMemory(dir); err != nil || in {
		t.Errorf("the empty tmpfs is still mounted: %v, %v", in, err)
	}
}

func TestImagesAreInMemoryThatIsNotSwappedAlsoWhereTheRunDirectoryIsATmpfs(t *testing.T) {
	run := onDisk(t)
	if err := unix.Mount("drover-test", run, "tmpfs", 0, "size=1m"); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(run, "images")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	want := "tmpfs"
	if err := unix.Mount("drover-test", dir, "tmpfs", 0, "noswap"); err == nil { // Linux 6.4
		want = "noswap"
		if err := unix.Unmount(dir, 0); err != nil {
			t.Fatal(err)
		}
	}
	for _, held := range []bool{true, false} { // by a worker before this one
		if held {
			if err := os.Mkdir(filepath.Join(dir, "redis"), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		release, err := mountImages(dir, 16<<20)
		if err != nil {
			t.Fatal(err)
		}
		mounts, err := os.ReadFile("/proc/self/mountinfo")
		if err != nil {
			t.Fatal(err)
		}
		var options string
		for line := range strings.Lines(string(mounts)) {
			if strings.Contains(line, " "+dir+" ") {
				options = line
			}
		}
		if held != (options == "") || !held && !strings.Contains(options, want) {
			t.Errorf("held: %v, mounted: %q", held, options)
		}
		if held {
			if _, err := os.Stat(filepath.Join(dir, "redis")); err != nil {
				t.Errorf("what is held cannot be seen: %v", err)
			}
			os.Remove(filepath.Join(dir, "redis"))
		}
		if err := release(); err != nil {
			t.Error(err)
		}
	}
}
