package doctor

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/files/volumes"
)

func TestWhatSharesAVolumesDirectoryIsSaid(t *testing.T) {
	reader := use{check.Owner{Pid: 812, Comm: "rsync", What: "/srv/db/wal/1"}, false}
	writer := use{check.Owner{Pid: 813, Comm: "cron", What: "/srv/db/log"}, true}
	for _, c := range []struct {
		why     string
		facts   volumeFacts
		source  string // verdicts, with grades
		target  string
		details []string // of the target, or of the source if that is the only one
	}{
		{"nothing", volumeFacts{}, "", "", nil},
		{"another service", volumeFacts{others: []workload.Status{{Name: "web2", State: workload.Running}}}, "NO-GO", "NO-GO", []string{"volume /srv/db also has a volume of service web2 (running)"}},
		{"a mount below it", volumeFacts{mounts: []string{"/srv/db/wal (ext4)"}}, "NO-GO", "NO-GO", []string{"/srv/db/wal (ext4)"}},
		{"a volume of its own that is mounted in it", volumeFacts{own: []string{"/srv/db/wal (ext4)"}}, "", "NO-GO", []string{"another one is mounted in it here: /srv/db/wal (ext4)"}},
		{"who reads it", volumeFacts{users: []use{reader}}, "", "NO-GO", []string{"in use here by process 812 (rsync): /srv/db/wal/1"}},
		{"who writes it", volumeFacts{users: []use{reader, writer}}, "NO-GO", "NO-GO", []string{"by processes 812 (rsync), 813 (cron)"}},
		{"files", volumeFacts{content: extent{entries: 3, bytes: 5 << 20}}, "", "GO", []string{"/srv/db holds 3 files and directories, 5 MiB here", "come back when it leaves"}},
		{"very many files", volumeFacts{content: extent{entries: maxCounted, bytes: 1, more: true}}, "", "GO", []string{"more than 10000 files and directories, 1 bytes"}},
		{"a file in its place", volumeFacts{notDir: true}, "", "NO-GO", []string{"/srv/db is not a directory here"}},
		{"a directory that both hosts see", volumeFacts{origin: volumesOn("nfs4", "nas:/x", 7, "7@1")}, "", "NO-GO", []string{"the very same directory on both hosts, from nas:/x"}},
		{"a directory of another server", volumeFacts{origin: volumesOn("nfs4", "nas:/y", 7, "7@1")}, "", "", nil},
	} {
		c.facts.dir = "/srv/db"
		inv := workerapi.Inventory{Carried: map[string]workerapi.Origin{"/srv/db": *volumesOn("nfs4", "nas:/x", 7, "7@1")}}
		source, target := &check.Findings{Host: "alpha"}, &check.Findings{Host: "beta"}
		checkSourceVolumes(source, []volumeFacts{c.facts}, nil)
		checkTargetVolumes(target, inv, []volumeFacts{c.facts})
		verdicts := func(f *check.Findings) string {
			var all []string
			for _, f := range f.List {
				all = append(all, strings.TrimSpace(f.Verdict+" "+f.Grade))
			}
			return strings.Join(all, ", ")
		}
		if verdicts(source) != c.source || verdicts(target) != c.target {
			t.Errorf("%s: source %+v, target %+v; want %q and %q", c.why, source.List, target.List, c.source, c.target)
			continue
		}
		for _, want := range c.details {
			if !slices.ContainsFunc(target.List, func(f workerapi.Finding) bool { return strings.Contains(f.Detail, want) }) {
				t.Errorf("%s: got %+v, want it to say %q", c.why, target.List, want)
			}
		}
	}
}

func TestEachDiskIsAskedForWhatWillLieOnIt(t *testing.T) {
	const mib = check.Mebibyte
	small, large := disk{1, 200 * mib}, disk{2, 2000 * mib}
	on := func(dir string, d disk) volumeFacts { return volumeFacts{dir: dir, disk: d} }
	for what, c := range map[string]struct {
		weights map[string]int64
		sum     int64
		all     []volumeFacts
		no      string // what is said, "" if it fits
	}{
		"nothing":               {nil, 0, []volumeFacts{on("/a", small)}, ""},
		"a disk for each":       {map[string]int64{"/a": 100 * mib, "/b": 1900 * mib}, 2000 * mib, []volumeFacts{on("/a", small), on("/b", large)}, ""},
		"one that is too small": {map[string]int64{"/a": 150 * mib, "/b": 100 * mib}, 250 * mib, []volumeFacts{on("/a", small), on("/b", large)}, "200 MiB free for /a, 150 MiB are carried there"},
		"two volumes on one":    {map[string]int64{"/a": 100 * mib, "/b": 100 * mib}, 200 * mib, []volumeFacts{on("/a", small), on("/b", small)}, "200 MiB free for /a"},
	} {
		f := &check.Findings{Host: "beta"}
		checkDisks(f, workerapi.Inventory{Weights: c.weights, Dirty: c.sum}, c.all)
		if len(f.List) != 1 || (f.List[0].Verdict == workerapi.NoGo) != (c.no != "") || !strings.Contains(f.List[0].Detail, c.no) {
			t.Errorf("%s: %+v", what, f.List)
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
	weights, _, err := weigh(t.Context(), workload.Spec{Volumes: []workload.Volume{{Host: dir, Inside: "/data"}, {Host: t.TempDir(), Inside: "/shared", Shared: true}}}, volumes.NewIDs())
	if err != nil || len(weights) != 1 || weights[dir] != 1<<20 {
		t.Errorf("got %v, %v; want 1 MiB", weights, err)
	}
}

func volumesOn(kind, source string, inode uint64, marks ...string) *workerapi.Origin {
	return &workerapi.Origin{Type: kind, Source: source, Inode: inode, Marks: marks}
}
