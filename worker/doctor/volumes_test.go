package doctor

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// mount mounts something until the test ends.
func mount(t *testing.T, source, at, kind string, flags uintptr) {
	t.Helper()
	if err := os.MkdirAll(at, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount(source, at, kind, flags, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(at, unix.MNT_DETACH) })
}

func carried(dirs ...string) workload.Spec {
	return adopted(func(s *workload.Spec) {
		for _, d := range dirs {
			s.Volumes = append(s.Volumes, workload.Volume{Host: d, Inside: "/data" + d})
		}
	})
}

func neighbour(dir string) workload.Status {
	s := carried(dir)
	s.Name = "web2"
	return workload.Status{Name: "web2", Spec: s, State: workload.Running}
}

// said returns the details of the findings on volumes with that verdict, one a line.
func said(list []workerapi.Finding, verdict, grade string) string {
	var all []string
	for _, f := range list {
		if f.Check == "volumes" && f.Verdict == verdict && f.Grade == grade {
			all = append(all, f.Detail)
		}
	}
	return strings.Join(all, "\n")
}

func TestTwoWorkloadsOnOneDirectoryAreSeenByWhatTheirPathsLeadTo(t *testing.T) {
	tree, _ := victim(t, "nothing")
	top := t.TempDir()
	dir, link, bound := filepath.Join(top, "db"), filepath.Join(top, "link"), filepath.Join(top, "bound")
	for _, d := range []string{"db/wal", "dbx"} {
		if err := os.MkdirAll(filepath.Join(top, d), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	mount(t, filepath.Join(dir, "wal"), bound, "", unix.MS_BIND)
	for other, want := range map[string]bool{
		dir: true, top: true, filepath.Join(dir, "wal"): true, filepath.Join(dir, "not", "yet"): true, link: true, filepath.Join(link, "wal"): true,
		bound: true, filepath.Join(top, "dbx"): false, filepath.Join(top, "gone"): false,
	} {
		inv := inspect(t, tree, carried(dir), neighbour(other))
		if no := said(inv.Findings, workerapi.NoGo, ""); strings.Contains(no, "web2 (running)") != want {
			t.Errorf("source, the other one's at %s: want it to be named %v, got %q", other, want, no)
		}
		inv.Host = "omega"
		if no := said(targetFindings(t, inv, neighbour(other)), workerapi.NoGo, ""); strings.Contains(no, "web2 (running)") != want {
			t.Errorf("target, the other one's at %s: want it to be named %v, got %q", other, want, no)
		}
	}
	shared := carried(dir)
	shared.Volumes[0].Shared = true
	if no := said(inspect(t, tree, shared, neighbour(dir)).Findings, workerapi.NoGo, ""); no != "" {
		t.Errorf("a shared volume stays where it is: %q", no)
	}
}

func TestFileSystemsBelowAVolumeAreNamed(t *testing.T) {
	tree, _ := victim(t, "nothing")
	dir := filepath.Join(t.TempDir(), "db")
	mount(t, "none", dir, "tmpfs", 0) // a volume may be a mount point itself
	if no := said(inspect(t, tree, carried(dir)).Findings, workerapi.NoGo, ""); no != "" {
		t.Errorf("the volume's own file system: %q", no)
	}
	wal := filepath.Join(dir, "wal")
	mount(t, "none", wal, "ramfs", 0)
	inv := inspect(t, tree, carried(dir))
	for where, list := range map[string][]workerapi.Finding{"source": inv.Findings, "target": targetFindings(t, inv)} {
		if no := said(list, workerapi.NoGo, ""); !strings.Contains(no, wal+" (ramfs)") {
			t.Errorf("%s: got %q", where, no)
		}
	}
	both := inspect(t, tree, carried(dir, wal))
	if no := said(both.Findings, workerapi.NoGo, ""); no != "" {
		t.Errorf("it is a volume of the workload itself: %q", no)
	}
	if no := said(targetFindings(t, both), workerapi.NoGo, ""); !strings.Contains(no, wal+" (ramfs)") {
		t.Errorf("it is a volume of its own, and in the way of the other: %q", no)
	}
}

func TestWhatATargetHasInAVolumesDirectoryIsCounted(t *testing.T) {
	dir := t.TempDir()
	inv := tree(func(i *workerapi.Inventory) { i.Spec, i.Files = carried(dir), nil })
	if list := targetFindings(t, inv); said(list, workerapi.Go, workerapi.Warning) != "" {
		t.Errorf("an empty directory: %+v", list)
	}
	for _, name := range []string{"lost+found/1", "a/b/c", "d"} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("12345"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := said(targetFindings(t, inv), workerapi.Go, ""); !strings.Contains(got, dir+" holds 4 files and directories, 10 bytes here") {
		t.Errorf("got %q", got)
	}
	many := filepath.Join(dir, "many")
	if err := os.Mkdir(many, 0o755); err != nil {
		t.Fatal(err)
	}
	for i := range maxCounted {
		if err := os.Symlink("x", filepath.Join(many, fmt.Sprint(i))); err != nil {
			t.Fatal(err)
		}
	}
	if got := said(targetFindings(t, inv), workerapi.Go, ""); !strings.Contains(got, "holds more than 10000 files and directories") {
		t.Errorf("got %q", got)
	}
	inv.Spec = carried(filepath.Join(dir, "d"))
	if no := said(targetFindings(t, inv), workerapi.NoGo, ""); !strings.Contains(no, "d is not a directory here") {
		t.Errorf("a file: %q", no)
	}
}

func TestWhoUsesAVolumesDirectoryIsFoundWhateverItCallsIt(t *testing.T) {
	moving, _ := victim(t, "nothing")
	for _, c := range []struct {
		what   string
		change func(*exec.Cmd)
		writes bool
	}{
		{"nothing", nil, false}, // it is in the directory
		{"log", nil, true},
		{"mapped", nil, true},
		{"own mounts", func(c *exec.Cmd) { c.SysProcAttr.Cloneflags = unix.CLONE_NEWNS }, true},
	} {
		var changes []func(*exec.Cmd)
		if c.change != nil {
			changes = append(changes, c.change)
		}
		user, dir := victim(t, c.what, changes...)
		process := fmt.Sprintf("process %d (", user.Pid)
		inv := inspect(t, moving, carried(dir))
		if got := said(inv.Findings, workerapi.NoGo, ""); strings.Contains(got, process) != c.writes {
			t.Errorf("%s: it writes there: %v; the source says %q", c.what, c.writes, got)
		}
		if no := said(targetFindings(t, inv), workerapi.NoGo, ""); !strings.Contains(no, "in use here by "+process) {
			t.Errorf("%s: the target says %q", c.what, no)
		}
		if own := inspect(t, user, carried(dir)); said(own.Findings, workerapi.Go, workerapi.Warning) != "" {
			t.Errorf("%s: the tree is taken for a stranger: %+v", c.what, own.Findings)
		}
	}
}

func TestAVolumeBehindALinkThatOthersMayChangeIsRefused(t *testing.T) {
	tree, _ := victim(t, "nothing")
	dir := t.TempDir()
	home, real := filepath.Join(dir, "home"), filepath.Join(dir, "real")
	if err := errors.Join(os.MkdirAll(filepath.Join(real, "db"), 0o755), os.Mkdir(home, 0o755), os.Symlink(real, filepath.Join(home, "current")),
		os.Mkdir(filepath.Join(home, "db"), 0o755), os.Chown(home, 65534, 65534)); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]bool{"current/db": true, "current/new/db": true, "db": false, "new/db": false} {
		inv := inspect(t, tree, carried(filepath.Join(home, path)))
		inv.Host = "omega"
		for where, list := range map[string][]workerapi.Finding{"source": inv.Findings, "target": targetFindings(t, inv)} {
			if no := said(list, workerapi.NoGo, ""); strings.Contains(no, "is a link") != want {
				t.Errorf("%s, %s: got %q", path, where, no)
			}
		}
	}
}
