package kept

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"drover/internal/protocol"
	"drover/testenv/release"
)

// probe finds the versions of a kind of data in a release's archives.
type probe struct {
	archives string // their names
	files    string // patterns, of which each must match in one of the archives
	version  func(t *testing.T, file string) int
	every    bool // each of the archives must have the newest version
}

const (
	worker = "var/lib/drover/"
	images = "var/tmp/checkpoints/*/"
	aged   = worker + "points/aged/"
)

// probes has one for each kind of data in the table of docs/compatibility.md.
var probes = map[string]probe{
	"the record":               {"coordinator snapshot", "record.json", field("format"), true},
	"journal":                  {"source found cold", worker + "journal", journalVersion, false},
	"workload records":         {"source target", worker + "workloads/*/record.json", field("format"), true},
	"set-aside list":           {"target", worker + "set-aside.json", unnumbered, false},
	"checkpoint":               {"checkpoint checkpoints extras", "var/tmp/checkpoint/drover-manifest.json " + images + "drover-manifest.json", field("format"), false},
	"restore point":            {"points plain-points history", worker + "points/*/*/point.json", field("format"), false},
	"restore point log":        {"points plain-points", worker + "points/*/changes-*.json", field("format"), true},
	"state of `drover notify`": {"notify", "var/tmp/notify.json", field("drover_notify"), false},
	"a worker's generation":    {"replaced", worker + "generation", unnumbered, false},
	"a replaced coordinator":   {"replaced", "var/lib/drover-coordinator/replaced", unnumbered, false},

	"a host's routes":       {"checkpoints", worker + "routes.json", field("format"), false},
	"a container of docker": {"checkpoints", images + "drover-manifest.json", ifItHas(`"docker.json"`), false},
	"a container of a pod":  {"pod", "run/drover/images/*/drover-pod.img var/lib/kubelet/pods/*/drover/*/* pods.json", unnumbered, false},
	"members of a set that have left a volume to others": {"set", worker + "departures.json", unnumbered, false},
	"Unix connections between members of a set":          {"set", "run/drover/images/*/drover-pairs.img", unnumbered, false},
	"hosts that a workload's connections pass through":   {"checkpoints", images + "drover-doors.img", unnumbered, false},
	"confinement of a service":                           {"checkpoints", images + "drover-confinement.img", unnumbered, false},
	"connections and caches that were left behind":       {"checkpoints", images + "drover-cut.img " + images + "drover-blank.img", unnumbered, false},
	"shared memory among the host's": {
		"checkpoints", images + "drover-segments.img " + images + "drover-loose-files.img run/drover/memory-*.json", unnumbered, false,
	},

	"repository of points":                   {"history", aged + "repository/* srv/offsite/aged/*", unnumbered, false},
	"seal of a restore point":                {"history", aged + "*/memory/seal", unnumbered, false},
	"mark of an unfinished restore point":    {"history", aged + "*/point.json.unfinished", unnumbered, false},
	"notes on restore points":                {"history", aged + "notes.json", field("format"), false},
	"notes on off-site copies and evictions": {"history", aged + "history.json", unnumbered, false},
	"wrapped key of a restore point":         {"history", aged + "*/key.age", unnumbered, false},
	"times of the last points of epochs":     {"history", aged + "last.json", lastVersion, false},
	"backup of the record":                   {"backup", "var/tmp/home.backup", unnumbered, false},

	"start files and jobs":                               {"extras", worker + "workloads/*/attached.json", unnumbered, false},
	"the count of soft reboots":                          {"extras", "run/drover/boot.json", unnumbered, false},
	"a service's lease":                                  {"extras", "run/drover/leases/*.json", leaseVersion, false},
	"POSIX message queues; creators of System V objects": {"extras", images + "drover-queues.img " + images + "drover-creators.img", unnumbered, false},
	"owners and modes of terminals":                      {"extras", images + "drover-terminals.img", unnumbered, false},
	"open databases of SQLite":                           {"extras", images + "drover-sqlite.img", unnumbered, false},
	"system calls that a freeze has interrupted":         {"extras", images + "drover-waits.img", field("version"), false},
	"a project's ended containers and image names":       {"extras", images + "drover-manifest.json", ifItHas(`"project_rest"`), false},

	"connections and epoll files that were hidden from CRIU": {"hidden", "run/drover/images/*/drover-carried.img", unnumbered, false},
	"threads and forks that were hidden from CRIU":           {"hidden", "run/drover/images/*/drover-clones.img", unnumbered, false},
	"a claim that moves": {"claim", "claims.json", ifItHas(`"drover.dev/claim"`), false},
}

// unkept are the rows of protocols, which testenv/e2e/upgrade tests, and that of an image which the test hosts of
// testenv/release/keep cannot write, because they are x86-64.
var unkept = []string{"keeper protocol", "page stream", "registers that CRIU loses on arm64"}

func unnumbered(*testing.T, string) int { return 1 }

// field reads a version from a JSON file. Version 1 may leave it out.
func field(name string) func(*testing.T, string) int {
	return func(t *testing.T, file string) int {
		n, _ := JSON[map[string]any](t, "", file)[name].(float64)
		return max(1, int(n))
	}
}

// ifItHas takes a file with that text for version 1, and any other for version 0.
func ifItHas(text string) func(*testing.T, string) int {
	return func(t *testing.T, file string) int {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return min(1, bytes.Count(content, []byte(text)))
	}
}

func journalVersion(t *testing.T, file string) int {
	return max(1, 2*ifItHas(`"found"`)(t, file), 3*ifItHas(`"step":"serve"`)(t, file))
}

// lastVersion tells version 2 by its keys, which have the start of a tree after the epoch.
func lastVersion(t *testing.T, file string) int { return 1 + ifItHas("/")(t, file) }

// leaseVersion tells version 3 by its guarantors. The fields of version 2 appear only on older kernels, or for a moment.
func leaseVersion(t *testing.T, file string) int { return 2 + ifItHas(`"fallback"`)(t, file) }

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
		if number == "no release" || number >= protocol.CurrentRelease || slices.Contains(unkept, data) {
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
				if p.every {
					want = want[len(want)-1:]
				}
				found := map[string][]int{} // by where they must be
				matched := map[string]bool{}
				for archive := range strings.FieldsSeq(p.archives) {
					if at < numbered(since[archive]) {
						continue
					}
					where := p.archives
					if p.every {
						where = archive
					}
					found[where] = append(found[where], p.versions(t, commit, archive, matched)...)
				}
				if len(found) == 0 {
					t.Errorf("it has no archive for %s", data)
				}
				for pattern := range strings.FieldsSeq(p.files) {
					if !matched[pattern] && !(strings.HasPrefix(pattern, images) && at < numbered(since["checkpoints"])) {
						t.Errorf("%s: %s has no %s", data, p.archives, pattern)
					}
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

// versions returns those of the files in an archive, and notes which patterns match there.
func (p probe) versions(t *testing.T, commit, archive string, matched map[string]bool) (all []int) {
	dir := Unpack(t, commit, archive)
	for pattern := range strings.FieldsSeq(p.files) {
		files, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			all, matched[pattern] = append(all, p.version(t, file)), true
		}
	}
	return all
}
