package suites

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

type verdict string

const (
	passed  verdict = "passed"
	skipped verdict = "skipped"
	failed  verdict = "failed"
)

type result struct {
	verdict verdict
	detail  string
}

// results are what a program says of its tests, by name.
type results map[string]result

func (r results) anyFailed() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(r)), func(one result) bool { return one.verdict == failed })
}

type finding struct{ name, detail string }

// comparison is how the disturbed passes of a program differ from the undisturbed one.
type comparison struct {
	tests   int       // how many pass undisturbed
	noticed []finding // tests with a worse result, or none, in a disturbed pass
	unsound []finding // tests that fail undisturbed, and so prove nothing
}

func compare(undisturbed results, disturbed []results) (c comparison) {
	names := maps.Clone(undisturbed)
	for _, pass := range disturbed {
		maps.Copy(names, pass)
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		want := undisturbed[name]
		switch want.verdict {
		case failed:
			c.unsound = append(c.unsound, finding{name, want.detail})
			continue
		case passed:
			c.tests++
		}
		for _, pass := range disturbed {
			got, ran := pass[name]
			if !ran {
				got.verdict = "did not run"
			}
			if got.verdict == failed || want.verdict == passed && got.verdict != passed {
				c.noticed = append(c.noticed, finding{name, strings.TrimSpace(string(got.verdict) + "\n" + got.detail)})
				break
			}
		}
	}
	return c
}

// tail returns the end of a program's output.
func tail(text string) string { return text[max(0, len(text)-2000):] }

func TestEveryWorseResultIsNoticed(t *testing.T) {
	ok, bad, left := result{verdict: passed}, result{verdict: failed}, result{verdict: skipped}
	c := compare(
		results{"same": ok, "fails later": ok, "is missing": ok, "is skipped": ok, "unsound": bad, "never runs": left},
		[]results{
			{"same": ok, "fails later": ok, "is skipped": left, "unsound": bad, "never runs": left},
			{"same": ok, "fails later": bad, "is missing": ok, "is skipped": left, "unsound": ok, "never runs": left, "new": bad},
		})
	want := []finding{{"fails later", "failed"}, {"is missing", "did not run"}, {"is skipped", "skipped"}, {"new", "failed"}}
	if c.tests != 4 || !slices.Equal(c.noticed, want) || !slices.Equal(c.unsound, []finding{{name: "unsound"}}) {
		t.Errorf("the comparison is %+v", c)
	}
}

// folderWith returns a temporary folder that has one file.
func folderWith(t *testing.T, name, content string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func wantResults(t *testing.T, got results, err error, want results) {
	t.Helper()
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("the results are %q, want %q: %v", got, want, err)
	}
}
