package programs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestProgramsAreToldFromData(t *testing.T) {
	for file, want := range map[string]bool{
		"/opt/app/libx.so.1.2": true, "/srv/app.jar": true, "/usr/lib/locale/locale-archive": true, "/opt/jdk/lib/modules": true,
		"/var/lib/app/db": false, "/etc/passwd": false, "/usr/local/pgsql/data/1": false, "/library/books.db": false,
	} {
		if Is(file, unix.S_IFREG|0o644, 1) != want {
			t.Errorf("%s: want %t", file, want)
		}
	}
}

// prepared returns a program, and an output directory that is ready to take it along with this process.
func prepared(t *testing.T) (program, output string, p *Prepared) {
	program, output = filepath.Join(t.TempDir(), "my program"), t.TempDir()
	must(t, os.WriteFile(program, []byte("code"), 0o600))
	must(t, os.Chown(program, 7, 8))
	must(t, unix.Chmod(program, 0o2750))
	p, err := Prepare(t.Context(), Tree{Pid: os.Getpid()}, output, []string{program})
	must(t, err)
	t.Cleanup(p.Close)
	return program, output, p
}

func TestACopyIsAsItsOriginalUntilThatChanges(t *testing.T) {
	program, output, p := prepared(t)
	plan, err := ReadPlan(output)
	must(t, err)
	var st unix.Stat_t
	must(t, unix.Stat(filepath.Join(output, Dir, plan.Named[program].Name), &st))
	if st.Uid != 7 || st.Gid != 8 || st.Mode&0o7777 != 0o2750 || st.Size != 4 {
		t.Errorf("the copy is %+v", st)
	}
	must(t, p.Check())
	must(t, os.WriteFile(program, []byte("new code"), 0o600))
	if err := p.Check(); err == nil || !strings.Contains(err.Error(), program) {
		t.Errorf("a stale copy: %v", err)
	}
}

func TestAStoreOfTheTreesUserIsNone(t *testing.T) {
	program, output, _ := prepared(t)
	must(t, os.Chown(filepath.Join(output, Dir), 1000, 1000))
	if plan, err := ReadPlan(output); plan != nil || err != nil {
		t.Errorf("its plan is read: %v, %v", plan, err)
	}
	if _, err := Prepare(t.Context(), Tree{Pid: os.Getpid()}, output, []string{program}); err == nil {
		t.Error("it is written to")
	}
}

func TestAPlanNamesOnlyCopies(t *testing.T) {
	program, output, _ := prepared(t)
	link := strings.Repeat("0", 32) + "-link"
	must(t, os.Symlink(program, filepath.Join(output, Dir, link)))
	for _, name := range []string{link, "../" + Dir + "/" + planFile, ""} {
		must(t, os.WriteFile(filepath.Join(output, Dir, planFile), []byte(`{"nameless":{"a":"`+name+`"}}`), 0o600))
		if _, err := ReadPlan(output); err == nil {
			t.Errorf("%q is taken for a copy", name)
		}
	}
}

func TestAStubFollowsNoLinkAndStaysOnceItIsWritten(t *testing.T) {
	dir := t.TempDir()
	root, err := unix.Open(dir, unix.O_PATH|unix.O_CLOEXEC, 0)
	must(t, err)
	defer unix.Close(root)
	must(t, os.Symlink("a", filepath.Join(dir, "link")))
	if !MakeMountPoint(root, "/a/one") || !MakeMountPoint(root, "/a/two") {
		t.Fatal("no stubs")
	}
	for _, file := range []string{"/link/three", "/link", "/a", "/../b", "b"} {
		if MakeMountPoint(root, file) {
			t.Errorf("%s is a mount point for a file", file)
		}
	}
	must(t, os.WriteFile(filepath.Join(dir, "a/two"), []byte("the host's"), 0o600))
	for _, file := range []string{"/a/one", "/a/two", "/a"} {
		RemoveStub(root, file)
	}
	if !Missing(root, "/a/one") || Missing(root, "/a/two") {
		t.Error("only the empty one is to go")
	}
}
