package release

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
)

// A package that has moved leaves one file of this name, in which every declaration has the form X = moved.X.
const forwarderFile = "forward.go"

// forwarder is what such a file says.
type forwarder struct {
	dir, to string // relative to the module
	names   map[string]bool
}

// undoMoves copies a tree to dir, with each moved package back in the place of its forwarder, and returns the
// forwarders. apidiff takes a type in another package for another type, even behind an alias, and does not compare its
// fields and methods. In the copy it does.
func undoMoves(tree, dir string) (all []forwarder, err error) {
	var files, imports []string
	back := map[string]string{}
	err = fs.WalkDir(os.DirFS(tree), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && (d.Name()[0] == '.' || name == "bin"):
			return fs.SkipDir
		case d.Name() == forwarderFile:
			if f, ok := readForwarder(tree, name); ok {
				back[f.to] = f.dir
				imports = append(imports, strconv.Quote("drover/"+f.to), path.Base(f.to)+" "+strconv.Quote("drover/"+f.dir))
				all = append(all, f)
				return nil
			}
		}
		if d.Type().IsRegular() {
			files = append(files, name)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	rewrite := strings.NewReplacer(imports...)
	for _, name := range files {
		text, err := os.ReadFile(filepath.Join(tree, name))
		if err != nil {
			return nil, err
		}
		if path.Ext(name) == ".go" {
			text = []byte(rewrite.Replace(string(text)))
		}
		if from, moved := back[path.Dir(name)]; moved {
			name = path.Join(from, path.Base(name))
		}
		if err := os.MkdirAll(filepath.Join(dir, path.Dir(name)), 0o700); err != nil {
			return nil, err
		}
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// readForwarder reads a generated file that imports one package. Any other file is not a forwarder.
func readForwarder(root, name string) (f forwarder, ok bool) {
	src, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, name), nil, parser.ParseComments)
	if err != nil || !ast.IsGenerated(src) || len(src.Imports) != 1 {
		return f, false
	}
	f = forwarder{path.Dir(name), strings.TrimPrefix(strings.Trim(src.Imports[0].Path.Value, `"`), "drover/"), map[string]bool{}}
	add := func(name *ast.Ident, value ast.Expr) {
		f.names[name.Name] = types.ExprString(value) == path.Base(f.to)+"."+name.Name
	}
	for n := range ast.Preorder(src) {
		if s, is := n.(*ast.TypeSpec); is && s.Assign.IsValid() {
			add(s.Name, s.Type)
		} else if s, is := n.(*ast.ValueSpec); is && s.Type == nil && len(s.Values) == 1 {
			add(s.Names[0], s.Values[0])
		}
	}
	return f, true
}

// lacks lists the exported names of the package in the old tree that f does not forward.
func (f forwarder) lacks(old string) (breaks []string, err error) {
	files, _ := fs.Glob(os.DirFS(old), path.Join(f.dir, "*.go")) // the pattern is valid
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		src, err := parser.ParseFile(token.NewFileSet(), filepath.Join(old, file), nil, 0)
		if err != nil {
			return nil, err
		}
		for name := range src.Scope.Objects {
			if ast.IsExported(name) && !f.names[name] {
				breaks = append(breaks, fmt.Sprintf("./%s.%s: not forwarded", f.dir, name))
			}
		}
	}
	return breaks, nil
}

// hides reports whether a change concerns a name of the moved package that f does not forward, and so no importer has.
func (f forwarder) hides(change string) bool {
	rest, inside := strings.CutPrefix(change, "./"+f.dir+".")
	name := strings.TrimLeft(rest, "(*")
	end := strings.IndexAny(name, ".:)[,")
	return inside && end > 0 && !f.names[name[:end]]
}
