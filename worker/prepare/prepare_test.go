package prepare

import (
	"os/exec"
	"strings"
	"testing"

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
