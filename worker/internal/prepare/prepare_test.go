package prepare

import (
	"bytes"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	workerapi "drover/worker/api"
)

func sh(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

func TestWhatIsCopiedWithAFile(t *testing.T) {
	f := finder{appDirs: []string{"/app"}}
	for path, want := range map[string]string{
		"/opt/shop/venv/bin/python": "/opt/shop", "/usr/local/bin/tool": "/usr/local/bin/tool", "/usr/local/go/bin/go": "/usr/local/go",
		"/home/ann/shop/app.py": "/home/ann/shop", "/app/main": "/app", "/home/ann/.config/x": "", "/opt": "", "/var/lib/db/x": "",
		"/usr/local/lib/python3.13/dist-packages/flask/app.py": "/usr/local/lib/python3.13/dist-packages/flask",
	} {
		if got := f.applicationOf(path); got != want {
			t.Errorf("%s is in %q, want %q", path, got, want)
		}
	}
	for path, want := range map[string]bool{
		"/etc/systemd/system/a.service": true, "/etc/systemd/system/a.service.d/b.conf": true, "/etc/default/a": true,
		"/etc/systemd/system/multi-user.target.wants/a.service": false, "/etc/systemd/system": false, "/etc": false, "/": false,
		"/etc/hostname": false, "/run/a": false, "/opt/../run": false, "opt": false,
	} {
		if mayCopy(path) != want {
			t.Errorf("mayCopy(%s) is not %t", path, want)
		}
	}
}

func TestNoNameIsAnOption(t *testing.T) {
	for _, n := range []workerapi.Needs{
		{Unit: "--all"}, {Packages: []workerapi.NeededPackage{{Name: "nginx-"}}}, {Versions: map[string]string{"a": "1 -o"}}, {Locales: []string{"a b\nc d"}},
	} {
		if checkNames(workerapi.PrepareOrder{Needs: []workerapi.Needs{n}}) == nil {
			t.Errorf("%+v is accepted", n)
		}
	}
}

func TestACopyIsWholeAndReplacesNothing(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	sh(t, from, "mkdir -p app/lib app/data; echo theirs | tee app/lib/a app/lib/b app/data/c; ln -s lib app/link")
	file := workerapi.NeededFile{Path: from + "/app", Except: []string{from + "/app/data"}, UIDs: []int{os.Getuid()}, GIDs: []int{os.Getgid()}}
	var stream []byte
	if err := pack(file, func(p []byte) error { stream = append(stream, p...); return nil }); err != nil {
		t.Fatal(err)
	}
	file.Path, file.Parents = to+"/above/app", []workerapi.Permissions{{Mode: 0o750, UID: os.Getuid(), GID: os.Getgid()}}
	if err := unpack(file, bytes.NewReader(stream[:len(stream)-1024])); err == nil || sh(t, to, "ls -A") != "" {
		t.Fatalf("a stream that is cut short gives %v, and leaves %q", err, sh(t, to, "ls -A"))
	}
	for _, want := range []string{"theirs theirs", "mine theirs"} {
		if err := unpack(file, bytes.NewReader(stream)); err != nil {
			t.Fatal(err)
		}
		if got := sh(t, to+"/above", "stat -c %a .; ls -A; ls -A app; cat app/link/*"); got != "750 app lib link "+want {
			t.Errorf("the copy has %s", got)
		}
		sh(t, to+"/above/app/lib", "echo mine >a; rm b")
	}
}

func TestFilesOfOtherUsersBecomeRootsWithoutTheirPowers(t *testing.T) {
	st := unix.Stat_t{Uid: 1000, Gid: 104, Mode: 0o6755}
	if giveToRoot(workerapi.NeededFile{GIDs: []int{104}}, &st); !slices.Equal([]uint32{st.Uid, st.Gid, st.Mode}, []uint32{0, 104, 0o2755}) {
		t.Errorf("got %d:%d %o", st.Uid, st.Gid, st.Mode)
	}
}
