package release

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// tree writes files into a new directory, with the go.mod of a module called drover.
func tree(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	files["go.mod"] = "module drover\ngo 1.26\n"
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestOnlyChangesThatCanBreakAnImporterAreBreaks(t *testing.T) {
	old := tree(t, map[string]string{
		"a/a.go": `package a; func Gone() {}; func Changed(int) {}; type T struct{ Field int }
			const Limit, Format, WireVersion, Version, TypeFormat = 1, 3, 5, "0.9.0", "format"`,
		"b/b.go":          "package b",
		"internal/c/c.go": "package c; func Gone() {}",
		"cmd/d/d.go":      "package main; func main() {}; func Gone() {}; type T int; func (*T) Gone() {}",
		"cmd/e/e.go":      "package main; func main() {}",
	})
	present := tree(t, map[string]string{
		"a/a.go": `package a; func Added() {}; func Changed(string) {}; type T struct{ Added int }
			const Limit, Format, WireVersion, Version, TypeFormat = 2, 4, 4, "0.10.0", "other"`,
		"internal/c/c.go": "package c",
		"cmd/d/d.go":      "package main; func main() {}; type T int",
	})
	breaks, err := breaksBetween(t.Context(), old, present)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, b := range breaks {
		what, _, _ := strings.Cut(b, ":")
		got = append(got, what)
	}
	want := []string{"./a.Changed", "./a.Gone", "./a.Limit", "./a.T.Field", "./a.TypeFormat", "./a.WireVersion", "package drover/b"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s\n%s", diff, strings.Join(breaks, "\n"))
	}
}
