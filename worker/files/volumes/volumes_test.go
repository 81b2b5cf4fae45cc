package volumes

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

// ground is a directory with a volume in it.
type ground struct {
	*testing.T
	dir, host string
}

func newGround(t *testing.T) ground {
	dir := t.TempDir()
	return ground{t, dir, filepath.Join(dir, "db")}
}

// write makes files with their names as content.
func (g ground) write(names ...string) {
	g.Helper()
	for _, name := range names {
		path := filepath.Join(g.host, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			g.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(name), 0o600); err != nil {
			g.Fatal(err)
		}
	}
}

// tree lists all files and directories with modes and contents.
func (g ground) tree() string {
	g.Helper()
	var all []string
	err := filepath.WalkDir(g.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		content := ""
		if info.Mode().IsRegular() {
			b, _ := os.ReadFile(path)
			content = string(b)
		}
		rel, _ := filepath.Rel(g.dir, path)
		all = append(all, fmt.Sprintf("%s %s %q", rel, info.Mode(), content))
		return nil
	})
	if err != nil {
		g.Fatal(err)
	}
	return strings.Join(all, "\n")
}

// ends is what a host's end throws.
type ends struct{}

// until runs f up to its nth change of the disk, and says whether it came to its end.
func until(n int, f func()) (whole bool) {
	changing = func() {
		if n--; n < 0 {
			panic(ends{}) //nolint:forbidigo // a host ends like that
		}
	}
	defer func() {
		changing = func() {}
		if r := recover(); r != nil {
			if _, ok := r.(ends); !ok {
				panic(r) //nolint:forbidigo // the test's own
			}
			whole = false
		}
	}()
	f()
	return true
}

// before are what may stand where a volume comes.
var before = map[string]func(g ground){
	"nothing":             func(ground) {},
	"an empty directory":  func(g ground) { g.write("x"); os.Remove(filepath.Join(g.host, "x")); os.Chmod(g.host, 0o710) },
	"files":               func(g ground) { g.write("orders-2025", "deep/er/file"); os.Chmod(g.host, 0o710) },
	"a setgid parent":     func(g ground) { g.write("mine"); unix.Chmod(g.dir, 0o2755) },
	"files of that name":  func(g ground) { g.write("main.db", "old-segment") },
	"what was left aside": func(g ground) { g.write("mine", asideName+"/earlier"); os.Mkdir(g.host+asideName, 0o700) },
}

// TestWhatAHostHadIsThereAfter: the host ends at any change of the disk that is made while a volume comes, and again while that is undone.
func TestWhatAHostHadIsThereAfter(t *testing.T) {
	for name, make := range before {
		for _, within := range []bool{false, true} {
			if within && name == "nothing" {
				continue // a mount point is there
			}
			t.Run(fmt.Sprintf("%s, within %t", name, within), func(t *testing.T) {
				for first := 0; ; first++ {
					for second := 0; ; second++ {
						g := newGround(t)
						make(g)
						was := g.tree()
						v, err := Incoming(workload.Volume{Host: g.host}, nil)
						if err != nil {
							t.Fatal(err)
						}
						if within {
							if err := v.StayWithin(); err != nil {
								t.Fatal(err)
							}
						}
						record := v // what is known of it before it is made
						came := until(first, func() {
							if err := v.Receive(); err != nil {
								t.Fatal(err)
							}
							record = v
							g.write("main.db", "new/file")
						})
						undone := until(second, func() {
							if err := record.PutBack(); err != nil {
								t.Fatalf("after %d changes: %v", first, err)
							}
						})
						for range 2 {
							if err := record.PutBack(); err != nil {
								t.Fatalf("after %d and %d changes: %v", first, second, err)
							}
						}
						if is := g.tree(); is != was {
							t.Fatalf("after %d and %d changes:\n%s\nwas\n%s", first, second, is, was)
						}
						if undone && came {
							return
						}
						if undone {
							break
						}
					}
				}
			})
		}
	}
}

func TestADirectoryThatSomebodyElseHasMadeStays(t *testing.T) {
	g := newGround(t)
	v, err := Incoming(workload.Volume{Host: g.host}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := v.Receive(); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(g.host, g.host+".moved-away"); err != nil {
		t.Fatal(err)
	}
	g.write("somebody's")
	was := g.tree()
	if err := v.PutBack(); err != nil {
		t.Fatal(err)
	}
	if is := g.tree(); is != was {
		t.Errorf("it was changed:\n%s\nwas\n%s", is, was)
	}
}

func TestAMountPointIsClearedWithinAndKeepsItsLostAndFound(t *testing.T) {
	for _, kind := range []string{"tmpfs", "bind"} {
		t.Run(kind, func(t *testing.T) {
			g := newGround(t)
			other := filepath.Join(g.dir, "disk")
			for _, d := range []string{g.host, other} {
				if err := os.Mkdir(d, 0o755); err != nil {
					t.Fatal(err)
				}
			}
			source, flags := "tmpfs", uintptr(0)
			if kind == "bind" { // on the same file system: its device number says nothing
				source, flags = other, unix.MS_BIND
			}
			if err := unix.Mount(source, g.host, "tmpfs", flags, ""); err != nil {
				t.Fatal(err)
			}
			defer unix.Unmount(g.host, unix.MNT_DETACH)
			g.write("main.db", "lost+found/inode")
			v, err := Incoming(workload.Volume{Host: g.host}, nil)
			if err != nil || !v.Within {
				t.Fatalf("%+v, %v", v, err)
			}
			was := g.tree()
			if err := v.Receive(); err != nil {
				t.Fatal(err)
			}
			if left, _ := filepath.Glob(filepath.Join(g.host, "[a-z]*")); len(left) != 1 || filepath.Base(left[0]) != "lost+found" {
				t.Errorf("in the way is %v", left)
			}
			g.write("main.db", "new")
			if err := v.PutBack(); err != nil {
				t.Fatal(err)
			}
			if is := g.tree(); is != was {
				t.Errorf("after it:\n%s\nwas\n%s", is, was)
			}
		})
	}
}

func TestAVolumeInAnotherOneComesAndLeavesWithThat(t *testing.T) {
	g := newGround(t)
	g.write("mine", "wal/mine")
	was := g.tree()
	spec := []workload.Volume{{Host: filepath.Join(g.host, "wal"), Inside: "/wal"}, {Host: g.host, Inside: "/db"}, {Host: g.host, Inside: "/again"}}
	all := make([]Volume, len(spec))
	for i, v := range spec {
		var err error
		if all[i], err = Incoming(v, spec); err != nil {
			t.Fatal(err)
		}
	}
	for _, v := range OuterFirst(all) {
		if err := v.Receive(); err != nil {
			t.Fatal(err)
		}
	}
	g.write("wal/new")
	if _, err := os.Stat(filepath.Join(g.host, "wal/mine")); err == nil {
		t.Error("files of the host are among the workload's")
	}
	for i := range all {
		if err := all[i].PutBack(); err != nil {
			t.Fatal(err)
		}
	}
	if is := g.tree(); is != was {
		t.Errorf("after it has left:\n%s\nwas\n%s", is, was)
	}
}

// TestNothingOfAnotherFileSystemIsRemoved: somebody mounts a disk in a volume while the workload is there.
func TestNothingOfAnotherFileSystemIsRemoved(t *testing.T) {
	g := newGround(t)
	v, err := Incoming(workload.Volume{Host: g.host}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := v.Receive(); err != nil {
		t.Fatal(err)
	}
	g.write("brought", "deep/brought", "deep/disk/x")
	disk := filepath.Join(g.host, "deep/disk")
	if err := unix.Mount("tmpfs", disk, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(disk, unix.MNT_DETACH)
	g.write("deep/disk/theirs")
	if _, err := Incoming(workload.Volume{Host: g.host}, nil); errs.KindOf(err) != errs.Refused {
		t.Errorf("a directory with a mount below it is to be set aside: %v", err)
	}
	if err := v.PutBack(); err != nil {
		t.Fatal(err)
	}
	left, _ := filepath.Glob(filepath.Join(g.host, "*/*/*"))
	if b, _ := os.ReadFile(filepath.Join(disk, "theirs")); string(b) != "deep/disk/theirs" || len(left) != 1 {
		t.Errorf("their file holds %q, and left are %v", b, left)
	}
	for _, gone := range []string{"brought", "deep/brought"} {
		if There(filepath.Join(g.host, gone)) {
			t.Errorf("%s is left", gone)
		}
	}
}

func TestAVolumeInALinkedDirectoryIsFlushedAndPutBack(t *testing.T) {
	disk := t.TempDir()
	if err := errors.Join(os.MkdirAll(disk+"/real/db/own", 0o700), os.Symlink("real", disk+"/data")); err != nil {
		t.Fatal(err)
	}
	v, err := Incoming(workload.Volume{Host: disk + "/data/db"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(v.Receive(), v.Sync(), v.PutBack(), os.Remove(disk+"/real/db/own")); err != nil {
		t.Error(err)
	}
}
