package mutations

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A breakage is built only in a soak. This test finds one that a renaming has outdated much sooner.
func TestEveryBreakageCompiles(t *testing.T) {
	every := slices.Concat(breakages, oldFaults)
	for _, f := range switchedFaults {
		b := breakage{name: f.name}
		for _, e := range f.edits {
			b.edits = append(b.edits, edit{e.file, e.from, strings.ReplaceAll(e.to, "FAULT", "true")})
		}
		every = append(every, b)
	}
	c := newChecker(t, every)
	for _, b := range every {
		broken, err := b.broken()
		if err != nil {
			continue // TestTheBreakagesAreOfFilesAsTheyAre reports it
		}
		for _, dir := range b.packageDirs() {
			if err := c.check(dir, broken); err != nil {
				t.Errorf("%s: %v", b.name, err)
			}
		}
	}
}

// packageDirs returns the folders of the Go files that the breakage changes.
func (b breakage) packageDirs() []string {
	dirs := map[string]bool{}
	for _, e := range b.edits {
		if path.Ext(e.file) == ".go" {
			dirs[path.Dir(e.file)] = true
		}
	}
	return slices.Sorted(maps.Keys(dirs))
}

// listed is what `go list` says of a package. Export is the file with its compiled form.
type listed struct {
	ImportPath, Export string
	GoFiles            []string
}

// checker type-checks changed packages against the compiled form of their imports.
type checker struct {
	positions *token.FileSet
	packages  map[string]listed // by import path
	imports   types.Importer
	unchanged map[string]*ast.File // by path from the module's root
}

func newChecker(t *testing.T, all []breakage) *checker {
	t.Helper()
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-export", "-json=ImportPath,Export,GoFiles")
	for _, b := range all {
		for _, dir := range b.packageDirs() {
			list.Args = append(list.Args, "./"+dir)
		}
	}
	list.Dir, list.Stderr = root, t.Output()
	out, err := list.Output()
	c := &checker{positions: token.NewFileSet(), packages: map[string]listed{}, unchanged: map[string]*ast.File{}}
	for dec := json.NewDecoder(bytes.NewReader(out)); err == nil && dec.More(); {
		var p listed
		err = dec.Decode(&p)
		c.packages[p.ImportPath] = p
	}
	if err != nil {
		t.Fatalf("list the packages of the breakages: %v", err)
	}
	c.imports = importer.ForCompiler(c.positions, "gc", func(path string) (io.ReadCloser, error) { return os.Open(c.packages[path].Export) })
	return c
}

// check returns the first error of the package in dir, when the files in broken replace its own.
func (c *checker) check(dir string, broken map[string]string) error {
	p := c.packages[path.Join("drover", dir)]
	var files []*ast.File
	for _, name := range p.GoFiles {
		f, err := c.parse(path.Join(dir, name), broken)
		if err != nil {
			return err
		}
		files = append(files, f)
	}
	_, err := (&types.Config{Importer: c.imports}).Check(p.ImportPath, c.positions, files, nil)
	return err
}

func (c *checker) parse(file string, broken map[string]string) (f *ast.File, err error) {
	if text, changed := broken[file]; changed {
		return parser.ParseFile(c.positions, file, text, parser.SkipObjectResolution)
	}
	if c.unchanged[file] == nil {
		c.unchanged[file], err = parser.ParseFile(c.positions, filepath.Join(root, file), nil, parser.SkipObjectResolution)
	}
	return c.unchanged[file], err
}
