package layout

import (
	"go/ast"
	"path"
	"strings"
	"testing"
)

// A deprecated package only keeps an import path of a release alive.
func TestNothingImportsADeprecatedPackage(t *testing.T) {
	deprecated := map[string]bool{}
	each(t, func(dir, _ string, f *ast.File) {
		if strings.Contains(f.Doc.Text(), "\nDeprecated:") {
			deprecated[path.Join("drover", dir)] = true
		}
	})
	if len(deprecated) == 0 {
		t.Fatal("no package is deprecated, so this test checks nothing")
	}
	each(t, func(dir, file string, f *ast.File) {
		for _, i := range f.Imports {
			if name := strings.Trim(i.Path.Value, `"`); deprecated[name] && name != path.Join("drover", dir) {
				t.Errorf("%s imports the deprecated %s: import the package that it forwards to", file, name)
			}
		}
	})
}
