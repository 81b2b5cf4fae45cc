package doctor

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func TestEachDiskIsAskedForWhatWillLieOnIt(t *testing.T) {
	const mib = mebibyte
	small, large := disk{1, 200 * mib}, disk{2, 2000 * mib}
	on := func(dir string, d disk) volumeFacts { return volumeFacts{dir: dir, disk: d} }
	for what, c := range map[string]struct {
		weights map[string]int64
		sum     int64
		all     []volumeFacts
		no      string // what is said, "" if it fits
	}{
		"nothing":                        {nil, 0, []volumeFacts{on("/a", small)}, ""},
		"a disk for each":                {map[string]int64{"/a": 100 * mib, "/b": 1900 * mib}, 2000 * mib, []volumeFacts{on("/a", small), on("/b", large)}, ""},
		"one that is too small":          {map[string]int64{"/a": 150 * mib, "/b": 100 * mib}, 250 * mib, []volumeFacts{on("/a", small), on("/b", large)}, "200 MiB free for /a, 150 MiB are carried there"},
		"two volumes on one":             {map[string]int64{"/a": 100 * mib, "/b": 100 * mib}, 200 * mib, []volumeFacts{on("/a", small), on("/b", small)}, "200 MiB free for /a"},
		"from an older release":          {nil, 500 * mib, []volumeFacts{on("/a", small), on("/b", large)}, ""},
		"too much of an older release's": {nil, 3000 * mib, []volumeFacts{on("/a", small), on("/b", large), on("/c", large)}, "2200 MiB free, 3000 MiB are carried"},
	} {
		f := &findings{host: "beta"}
		judgeDisks(f, workerapi.Inventory{Weights: c.weights, Dirty: c.sum}, c.all)
		if len(f.list) != 1 || (f.list[0].Verdict == workerapi.NoGo) != (c.no != "") || !strings.Contains(f.list[0].Detail, c.no) {
			t.Errorf("%s: %+v", what, f.list)
		}
	}
}

func TestHolesAndFurtherNamesWeighNothing(t *testing.T) {
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	if err := errors.Join(os.WriteFile(path("one"), make([]byte, 1<<20), 0o600), os.Link(path("one"), path("two")), os.WriteFile(path("hole"), nil, 0o600),
		os.Truncate(path("hole"), 1<<40)); err != nil {
		t.Fatal(err)
	}
	weights, err := weigh(t.Context(), workload.Spec{Volumes: []workload.Volume{{Host: dir, Inside: "/data"}, {Host: t.TempDir(), Inside: "/shared", Shared: true}}})
	if err != nil || len(weights) != 1 || weights[dir] != 1<<20 {
		t.Errorf("got %v, %v; want 1 MiB", weights, err)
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
		for where, list := range map[string][]workerapi.Finding{"source": inv.Findings, "target": judge(t, inv)} {
			if no := said(list, workerapi.NoGo, ""); strings.Contains(no, "is a link") != want {
				t.Errorf("%s, %s: got %q", path, where, no)
			}
		}
	}
}
