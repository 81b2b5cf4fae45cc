package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/host/mounts"
)

// copyInto puts a copy of a file below another root, as another host has one.
func copyInto(t *testing.T, root, path string, change func([]byte)) {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	change(content)
	if err := os.MkdirAll(filepath.Dir(filepath.Join(root, path)), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(root, path), content, info.Mode()); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Join(root, path), info.Mode()); err != nil {
		t.Fatal(err)
	}
}

func TestAFileOfTheSameSizeIsNotTakenForTheSame(t *testing.T) {
	equal := func([]byte) {}
	other := func(b []byte) { b[0]++ }
	for _, c := range []struct {
		why, what, name string
		change          func([]byte)
		says            string // "" is GO
	}{
		{"read, and equal", "reader", "data", equal, ""},
		{"read, and not equal", "reader", "data", other, "has the same size here, but other content"},
		{"appended to, and equal", "log", "log", equal, ""},
		{"appended to, and not equal", "log", "log", other, "has the same size here, but other content"},
		{"written through a mapping", "mapped", "mapped", equal, "is written by the service"},
		{"open to be overwritten", "ledger", "ledger", equal, "is written by the service"},
		{"open to be overwritten, and empty", "lock", "pidfile", equal, ""},
	} {
		tree, dir := victim(t, c.what)
		root, path := t.TempDir(), filepath.Join(dir, c.name)
		copyInto(t, root, path, c.change)
		inv := inspect(t, tree, adopted())
		inv.Spec.Rootfs = root
		got := ""
		for _, f := range targetFindings(t, inv) {
			if f.Check == "files" && strings.HasPrefix(f.Detail, path+" ") {
				got += f.Verdict + " " + f.Detail
			}
		}
		if c.says == "" && got != "" || !strings.Contains(got, c.says) {
			t.Errorf("%s: got %q, want it to say %q", c.why, got, c.says)
		}
	}
}

func TestAProgramWithABuildIDIsNotRead(t *testing.T) {
	tree, _ := victim(t, "reader")
	for _, f := range inspect(t, tree, adopted()).Files {
		regular := f.Mode&unix.S_IFMT == unix.S_IFREG
		if regular && (f.BuildID == "") != (f.Digest != "") || f.Unread != 0 {
			t.Errorf("%+v", f)
		}
	}
}

func TestWhereAFileComesFromIsTheSameUnderAllItsNames(t *testing.T) {
	top := t.TempDir()
	mount(t, "nas:/x", filepath.Join(top, "srv"), "tmpfs", 0)
	for _, name := range []string{"srv/a/file", "srv/b/file"} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(top, name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(top, name), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	mount(t, filepath.Join(top, "srv/a"), filepath.Join(top, "inside"), "", unix.MS_BIND)
	m, err := mounts.Own()
	if err != nil {
		t.Fatal(err)
	}
	origin := func(name string) *workerapi.Origin {
		o, ok := check.OriginOf("/", m, filepath.Join(top, name))
		if !ok || o.Type != "tmpfs" || o.Source != "nas:/x" {
			t.Fatalf("%s comes from %+v, %v", name, o, ok)
		}
		return &o
	}
	before := origin("srv/a/file")
	if err := os.WriteFile(filepath.Join(top, "srv/a/file"), []byte("later"), 0o644); err != nil {
		t.Fatal(err)
	}
	if !check.SameFile(before, origin("inside/file"), true) {
		t.Errorf("%+v and %+v are one file", before, origin("inside/file"))
	}
	if check.SameFile(before, origin("srv/b/file"), true) {
		t.Errorf("%+v and %+v are two files", before, origin("srv/b/file"))
	}
}
