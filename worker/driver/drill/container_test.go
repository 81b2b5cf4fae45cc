package drill

import (
	"os"
	"path/filepath"
	"testing"

	"drover/internal/model/workload"
	"drover/worker/files/volumes"
)

func TestNoLinkLeadsAMountOutOfTheCopies(t *testing.T) {
	dir := t.TempDir()
	for link, target := range map[string]string{"current": "/srv/app/last", "last": "releases/5", "out": "/var", "up": "..", "loop": "loop"} {
		if err := os.Symlink(target, filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	for path, want := range map[string]string{
		"/srv/app": dir, "/srv/app/current/data": dir + "/releases/5/data", "/srv/other": "",
		"/srv/app/out/lib": "refused", "/srv/app/up": "refused", "/srv/app/loop": "refused",
	} {
		got, err := inCopies(path, []volumes.Volume{{Volume: workload.Volume{Host: dir, Inside: "/srv/app"}}})
		if err != nil {
			got = "refused"
		}
		if got != want {
			t.Errorf("%s is at %q, not at %q", path, got, want)
		}
	}
}
