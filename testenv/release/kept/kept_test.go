package kept

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"drover/internal/releases"
	"drover/testenv/release"
)

// probe finds the versions of a kind of data in a release's archives.
type probe struct {
	archives string // their names
	files    string // a pattern
	version  func(t *testing.T, file string) int
	every    bool // each of the archives must have every version
}

const worker = "var/lib/drover/"

// probes has one for each kind of data in the table of docs/compatibility.md.
var probes = map[string]probe{
	"the record":               {"coordinator snapshot", "record.json", field("format"), true},
	"journal":                  {"source found", worker + "journal", journalVersion, false},
	"workload records":         {"source target", worker + "workloads/*/record.json", field("format"), true},
	"set-aside list":           {"target", worker + "set-aside.json", unnumbered, false},
	"checkpoint":               {"checkpoint", "var/tmp/checkpoint/drover-manifest.json", field("format"), false},
	"restore point":            {"points plain-points", worker + "points/*/*/point.json", field("format"), false},
	"restore point log":        {"points plain-points", worker + "points/*/changes-*.json", field("format"), true},
	"state of `drover notify`": {"notify", "var/tmp/notify.json", field("drover_notify"), false},
	"a worker's generation":    {"replaced", worker + "generation", unnumbered, false},
	"a replaced coordinator":   {"replaced", "var/lib/drover-coordinator/replaced", unnumbered, false},
}

// unstored are the rows of protocols, which testenv/e2e/upgrade tests.
var unstored = []string{"keeper protocol", "page stream"}

func unnumbered(*testing.T, string) int { return 1 }

// field reads a version from a JSON file. Version 1 may leave it out.
func field(name string) func(*testing.T, string) int {
	return func(t *testing.T, file string) int {
		n, _ := JSON[map[string]any](t, "", file)[name].(float64)
		return max(1, int(n))
	}
}

func journalVersion(t *testing.T, file string) int {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(text, []byte(`"found"`)) {
		return 2
	}
	return 1
}

// written returns the versions that a release writes of each kind of data, according to docs/compatibility.md: those
// that came with the newest release up to it.
func written(t *testing.T, at int) map[string][]int {
	page, err := os.ReadFile("../../../docs/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "| data | location | version | since | commit | change |\n|---|---|---|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	versions, newest, data := map[string][]int{}, map[string]int{}, ""
	for row := range strings.Lines(table) {
		cells := strings.Split(row, "|")
		if name := strings.TrimSpace(cells[1]); name != "" {
			data = name
		}
		number := strings.TrimSpace(cells[4])
		if number == "no release" || number == releases.Current || slices.Contains(unstored, data) {
			continue
		}
		came := numbered(number)
		version, err := strconv.Atoi(strings.TrimSpace(cells[3]))
		if err != nil || came < 0 {
			t.Fatalf("want a version and the number of a release in %s", row)
		}
		if came > at {
			continue
		}
		if came > newest[data] {
			versions[data], newest[data] = nil, came
		}
		versions[data] = append(versions[data], version)
	}
	if len(versions) == 0 {
		t.Fatal("docs/compatibility.md has no table of formats")
	}
	return versions
}

func TestEveryReleaseHasKeptEveryFormatThatItWrites(t *testing.T) {
	for at, commit := range release.Commits {
		t.Run(commit[:7], func(t *testing.T) {
			for data, want := range written(t, at) {
				p, ok := probes[data]
				if !ok {
					t.Errorf("nothing is kept of %s: have testenv/release/keep store it, open it in a test, and add a probe here", data)
					continue
				}
				found := map[string][]int{} // by where they must be
				for archive := range strings.FieldsSeq(p.archives) {
					if at < numbered(since[archive]) {
						continue
					}
					where := p.archives
					if p.every {
						where = archive
					}
					found[where] = append(found[where], p.versions(t, commit, archive)...)
				}
				if len(found) == 0 {
					t.Errorf("it has no archive for %s", data)
				}
				for where, got := range found {
					if slices.ContainsFunc(want, func(v int) bool { return !slices.Contains(got, v) }) {
						t.Errorf("%s: want the versions %v in %s, found %v", data, want, where, got)
					}
				}
			}
		})
	}
}

func (p probe) versions(t *testing.T, commit, archive string) (all []int) {
	files, err := filepath.Glob(filepath.Join(Unpack(t, commit, archive), p.files))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		all = append(all, p.version(t, file))
	}
	return all
}
