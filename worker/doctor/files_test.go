package doctor

import (
	"debug/elf"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

func TestTheRefusalOfALargeDeletedFileNamesTheLimit(t *testing.T) {
	var f check.Findings
	src := filesSource{deleted: []deletedFile{{path: "/tmp/big", size: 1<<30 + 1}}}
	src.CheckDeleted(&f, &engine.Options{})
	if len(f.List) != 1 || !strings.Contains(f.List[0].Detail, "1025 MiB") || !strings.Contains(f.List[0].Detail, "1 GiB") {
		t.Errorf("%+v", f.List)
	}
}

func TestAFileThatWasOnlyReadIsNotAskedOfTheTarget(t *testing.T) {
	path := filepath.Join(t.TempDir(), "hostname")
	if err := os.WriteFile(path, []byte("alpha\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		t.Fatal(err)
	}
	src := newFilesSource(check.NewTree(workload.Spec{}), func(unix.Stat_t) bool { return false })
	src.NoteDescriptor(&check.Process{Pid: os.Getpid()}, osfile.Path(f), path, st, unix.O_RDONLY)
	seen, ok := src.files[path]
	if !ok || src.closed(seen) {
		t.Errorf("an open file: seen %t, taken for closed %t", ok, src.closed(seen))
	}
	f.Close()
	if !src.closed(seen) {
		t.Error("a file that was closed is asked of the target")
	}
}

func TestTheBuildIDIsTheOneInTheFile(t *testing.T) {
	path, err := exec.LookPath("cat")
	if err != nil {
		t.Fatal(err)
	}
	f, err := elf.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	note, err := f.Section(".note.gnu.build-id").Data() // 16 bytes of header, then the id
	if err != nil {
		t.Fatal(err)
	}
	if got, want := readBuildID(nil, path), fmt.Sprintf("%x", note[16:]); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := readBuildID(nil, "/etc/passwd"); got != "" {
		t.Errorf("a text file has build-id %q", got)
	}
}

func TestThePackageOfAFileIsNamed(t *testing.T) {
	root := t.TempDir()
	info := filepath.Join(root, "var/lib/dpkg/info")
	if err := os.MkdirAll(info, 0o755); err != nil {
		t.Fatal(err)
	}
	status := "Package: libdemo1\nStatus: install ok installed\nPriority: optional\nSection: libs\nMaintainer: a <a@b.c>\nArchitecture: all\nVersion: 1\nDescription: d\n"
	for path, text := range map[string]string{
		"var/lib/dpkg/status": status, "var/lib/dpkg/info/format": "1\n", "var/lib/dpkg/info/libdemo1.list": "/.\n/usr/lib/libdemo.so.1\n",
	} {
		if err := os.WriteFile(filepath.Join(root, path), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got := packagesOf(t.Context(), root, []string{"/usr/lib/libdemo.so.1", "/usr/lib/unknown"})
	if got["/usr/lib/libdemo.so.1"] != "libdemo1" || len(got) != 1 {
		t.Errorf("got %v", got)
	}
}

func TestNoDirectoryOfTheSystemIsAdvisedAsAVolume(t *testing.T) {
	for file, volume := range map[string]string{
		"/var/log/scribe.log": "/var/log/scribe.log", "/run/crond.pid": "/run/crond.pid", "/dev/shm/queue": "/var/lib/web",
		"/etc/app.state": "/etc/app.state", "/tmp/x": "/tmp/x", "/home/ada/notes": "/home/ada/notes", "/x": "/x",
		"/run/user/1000/x": "/run/user/1000/x", "/var/lib/misc/leases": "/var/lib/web", "/usr/local/bin/x": "/usr/local/bin/x",
		"/var/log/app/app.log": "/var/log/app", "/data/db": "/data", "/run/systemd/inhibit/1.ref": "/var/lib/web",
	} {
		inv := workerapi.Inventory{Workload: "web", Spec: workload.Spec{Kind: workload.Adopt}}
		if got := new(filesTarget).fixFile(inv, workerapi.File{Path: file, Append: true}); !strings.HasSuffix(got, " --volume "+volume+"`") {
			t.Errorf("%s: %q, want a volume %s", file, got, volume)
		}
	}
}

func TestAColdMoveLeavesNoWritesInAFileThatIsEqualNow(t *testing.T) {
	nfs := &workerapi.Origin{Type: "nfs4", Source: "nas:/x", Inode: 7, Marks: []string{"7@1"}}
	for _, c := range []struct {
		file workerapi.File
		want string
	}{
		{workerapi.File{Path: "/data/empty", Append: true}, "NO-GO"},
		{workerapi.File{Path: "/data/equal", Append: true, Grows: true, Size: 1, Digest: "a"}, "NO-GO"},
		{workerapi.File{Path: "/data/unread", Append: true, Grows: true, Size: 1, Unread: 1}, "NO-GO"},
		{workerapi.File{Path: "/data/changing", Append: true, Grows: true, Size: 1}, "NO-GO"},
		{workerapi.File{Path: "/data/only-read", Size: 1, Unread: 1}, "NO-GO unfinished"},
		{workerapi.File{Path: "/data/unreadable", Size: 1}, "NO-GO"},
		{workerapi.File{Path: "/var/log/a/error.log", Append: true, Grows: true}, "NO-GO"},
		{workerapi.File{Path: "/run/a.lock", Append: true}, "GO"},
		{workerapi.File{Path: "/shared/a", Append: true}, "GO"},
		{workerapi.File{Path: "/nfs/a", Append: true, Size: 1, Origin: nfs}, "GO"},
	} {
		c.file.Mode = unix.S_IFREG | 0o600
		inv := workerapi.Inventory{Format: protocol.Current, Files: []workerapi.File{c.file}}
		inv.Spec.Volumes = []workload.Volume{{Host: "/shared", Inside: "/shared", Shared: true}}
		var f check.Findings
		dst := filesTarget{Files: map[string]workerapi.File{c.file.Path: c.file}}
		dst.CheckFilesForStart(&f, inv)
		if len(f.List) != 1 || strings.TrimSpace(f.List[0].Verdict+" "+f.List[0].Grade) != c.want {
			t.Errorf("%s: %+v, want %s", c.file.Path, f.List, c.want)
		}
	}
}
