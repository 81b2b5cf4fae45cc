package apicheck

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

// source holds the text of packages, by folder.
type source map[string]string

func (s source) load(t *testing.T) API {
	t.Helper()
	dir, files := t.TempDir(), fstest.MapFS{"go.mod": {Data: []byte("module drover\ngo 1.26\n")}}
	for pkg, text := range s {
		files[pkg+"/x.go"] = &fstest.MapFile{Data: []byte(text)}
	}
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	api, err := Load(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	return api
}

func TestOnlyChangesThatCanBreakAnImporterAreBreaks(t *testing.T) {
	const forward = `package a; import "drover/internal/c"; type T = c.T; var New = c.New`
	for name, c := range map[string]struct {
		old, present source
		broken       string
	}{
		"declarations": {
			source{
				"a": `package a; func Gone() {}; func Changed(int) {}; type T struct{ Field int }; var Hook func()
					const Limit, Format, WireVersion, Version, TypeFormat = 1, 3, 5, "0.9.0", "format"`,
				"b":          "package b",
				"internal/c": "package c; func Gone() {}",
				"cmd/d":      "package main; func main() {}; func Gone() {}; type T int; func (*T) Gone() {}",
				"cmd/e":      "package main; func main() {}",
			},
			source{
				"a": `package a; func Added() {}; func Changed(string) {}; type T struct{ Added int }; func Hook() {}
					const Limit, Format, WireVersion, Version, TypeFormat = 2, 4, 4, "0.10.0", "other"`,
				"internal/c": "package c",
				"cmd/d":      "package main; func main() {}; type T int",
			},
			"a.Changed a.Gone a.Hook a.Limit a.T.Field a.TypeFormat a.WireVersion b",
		},
		"a package that moves behind aliases": {
			source{
				"a": "package a; type T struct{ Kept, Gone int }; func New() T { return T{} }; func Forgotten() {}",
				"b": `package b; import "drover/a"; func Use(a.T) {}`,
			},
			source{
				"internal/c": "package c; type T struct{ Kept int }; func New() T { return T{} }; func Forgotten() {}",
				"a":          forward,
				"b":          `package b; import "drover/internal/c"; func Use(c.T) {}`,
			},
			"a.Forgotten a.T.Gone",
		},
		"an internal package owes only what can be reached": {
			source{
				"a": forward + "; var Dropped = c.Dropped",
				"internal/c": `package c; type T struct{ Kept []V; Gone int }; func New() T { return T{} }; func Dropped() {}
					func Inner() {}; type U struct{ Field int }; func (*U) Method() {}; type V int; func (*V) Gone() {}`,
			},
			source{
				"a":          forward,
				"internal/c": "package c; type T struct{ Kept []W }; func New() T { return T{} }; func Dropped() {}; type U struct{}; type W int",
			},
			"a.Dropped internal/c.T.Gone internal/c.V.Gone",
		},
		"a frozen copy must replace its type everywhere": {
			source{"a": "package a; type I interface{ M() }; func Adapted(I) {}; func Leaks(I) {}"},
			source{
				"a":          `package a; import "drover/internal/c"; type I interface{ M() }; func Adapted(I) {}; func Leaks(c.I) {}`,
				"internal/c": "package c; type I interface{ M(); N() }",
			},
			"a.Leaks",
		},
		"only a sealed interface may grow": {
			source{"a": "package a; type Open interface{ M() }; type Sealed interface{ seal() }; type T int; func (T) seal() {}"},
			source{"a": "package a; type Open interface{ M(); N() }; type Sealed interface{ seal(); N() }; type T int; func (T) seal() {}"},
			"a.Open.N a.T",
		},
		"what a value can do": {
			source{"a": `package a; type Key struct{}; type V int; func (V) M() {}; type N int; func F[T any](T) {}
				type in struct{ F int }; type Literal struct{ F int }; type Promoted struct{ *in }; type Lifted struct{ in }`},
			source{"a": `package a; type Key struct{ _ []int }; type V int; func (*V) M() {}; type N string; func F[T comparable](T) {}
				type in struct{ F int }; type Literal struct{ in }; type Promoted struct{}; type Lifted struct{ F int }`},
			"a.F a.Key a.Literal.F a.N a.Promoted.F a.V.M",
		},
	} {
		t.Run(name, func(t *testing.T) {
			breaks := Breaks(c.old.load(t), c.present.load(t))
			var got []string
			for _, b := range breaks {
				what, _, _ := strings.Cut(b, ":")
				got = append(got, what)
			}
			if diff := cmp.Diff(strings.Fields(c.broken), got); diff != "" {
				t.Errorf("%s\n%s", diff, strings.Join(breaks, "\n"))
			}
		})
	}
}

func TestAdditionsAreTheNewNamesOfPublicPackages(t *testing.T) {
	old := source{"a": "package a; func Kept() {}"}
	present := source{"a": "package a; func Kept() {}; var New, hidden int", "b": "package b; type T int", "internal/c": "package c; type T int"}
	if diff := cmp.Diff([]string{"a.New", "b.T"}, Additions(old.load(t), present.load(t))); diff != "" {
		t.Error(diff)
	}
}
