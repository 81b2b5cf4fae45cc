// Package kept holds stored state from each release, to test that the current source can read it. README.md explains
// how it is generated. Start with Each.
package kept

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"encoding/json"
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"drover/internal/protocol"
	"drover/testenv/release"
)

//go:embed testdata
var all embed.FS

// Suffix ends the names of archives.
const Suffix = ".tar.zst"

// since has the archives that older releases lack, with the number of the first release that has each.
var since = map[string]string{
	"found": "0.2.0", "points": "0.2.0", "plain-points": "0.2.0", "notify": "0.2.0",
	"service": "0.2.0", "rebuilt": "0.2.0", "replaced": "0.2.0",
	"history": "0.3.0", "cold": "0.3.0", "backup": "0.3.0", "checkpoints": "0.3.0", "set": "0.3.0", "pod": "0.3.0",
	"extras": "0.4.0", "hidden": "0.4.0", "claim": "0.4.0", "lists": "0.4.0", "commands": "0.4.0", "disasters": "0.4.0",
}

// Each runs test once per release, with the named archive unpacked in a new directory. It leaves out the releases that
// could not store such data yet.
func Each(t *testing.T, name string, test func(t *testing.T, dir string)) {
	t.Helper()
	for _, commit := range release.Commits[max(0, numbered(since[name])):] {
		t.Run(commit[:7], func(t *testing.T) { test(t, Unpack(t, commit, name)) })
	}
}

// Beside unpacks another archive of the release that a test in Each runs for.
func Beside(t *testing.T, name string) (dir string) {
	t.Helper()
	return Unpack(t, path.Base(t.Name()), name)
}

// Step stands for the record after an entry of its log.
type Step struct {
	Index  uint64
	SHA256 string // the beginning
}

// StepOf returns the Step of a record, as testenv/release/contents prints it.
func StepOf(index uint64, record []byte) Step {
	sum := sha256.Sum256(record)
	return Step{index, hex.EncodeToString(sum[:8])}
}

// numbered returns the index of a release in release.Commits, or -1.
func numbered(number string) int {
	return slices.IndexFunc(protocol.EarlierReleases, func(r protocol.Release) bool { return r.Number == number })
}

// JSON decodes a file of an unpacked archive.
func JSON[T any](t *testing.T, dir, file string) (v T) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, file))
	if err == nil {
		err = json.Unmarshal(text, &v)
	}
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// Unpack extracts a release's named archive into a temporary directory.
func Unpack(t *testing.T, commit, name string) (dir string) {
	t.Helper()
	f, err := all.Open("testdata/" + commit[:7] + "/" + name + Suffix)
	if err != nil {
		t.Fatalf("%v: make it with `go run ./testenv/release/keep %s`", err, commit[:7])
	}
	defer f.Close()
	dir = t.TempDir()
	if err := unpack(f, dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

// SameAsFile fails the test unless v, written again, is what the file holds.
func SameAsFile(t *testing.T, v any, file string) {
	t.Helper()
	want, err1 := os.ReadFile(file)
	got, err2 := json.MarshalIndent(v, "", " ")
	if diff := cmp.Diff(string(want), string(got)); diff != "" || err1 != nil || err2 != nil {
		t.Errorf("%s was not read whole: %v, %v\n%s", file, err1, err2, diff)
	}
}

// SameAsJSON fails the test unless v, written again, has the values of a JSON file.
func SameAsJSON(t *testing.T, v any, file string) {
	t.Helper()
	var got any
	text, err := json.Marshal(v)
	if err == nil {
		err = json.Unmarshal(text, &got)
	}
	if diff := cmp.Diff(JSON[any](t, "", file), got); diff != "" || err != nil {
		t.Errorf("%s was not read whole: %v\n%s", file, err, diff)
	}
}

// One returns the only file of an unpacked archive that matches a pattern.
func One(t *testing.T, dir, pattern string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(files) != 1 {
		t.Fatalf("want one %s, found %q: %v", pattern, files, err)
	}
	return files[0]
}
