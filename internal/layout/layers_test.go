package layout

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// productImports maps each package to the module's packages that it imports outside its tests.
func productImports(t *testing.T) map[string][]string {
	t.Helper()
	all := map[string][]string{}
	each(t, func(dir, file string, f *ast.File) {
		for _, i := range f.Imports {
			if path, ours := strings.CutPrefix(strings.Trim(i.Path.Value, `"`), "drover/"); ours && !strings.HasSuffix(file, "_test.go") {
				all[dir] = append(all[dir], path)
			}
		}
	})
	return all
}

// layers lists the packages through which a move and a restore point pass on a host, from the top.
var layers = [][]string{
	{"worker/move", "worker/protection"},
	{"worker/service"},
	{"worker/snapshot"},
	{"worker/capture", "worker/restore", "worker/points"},
	{"worker/driver"},
	{"worker/resources"},
	{"worker/records", "worker/keeper"},
}

// Go forbids only cycles. A package could still come to depend on one above it that does not import it.
func TestNoLayerOfTheWorkerDependsOnAHigherOne(t *testing.T) {
	imports := productImports(t)
	for i, layer := range layers {
		higher := slices.Concat(layers[:i]...)
		for _, dir := range layer {
			if len(imports[dir]) == 0 {
				t.Errorf("%s imports nothing, so this test checks nothing", dir)
			}
			for _, needed := range dependencies(imports, dir) {
				if slices.Contains(higher, needed) {
					t.Errorf("%s depends on %s, which is above it", dir, needed)
				}
			}
		}
	}
}

// dependencies returns a package and all that it imports, directly or not.
func dependencies(imports map[string][]string, dir string) []string {
	reached := []string{dir}
	for i := 0; i < len(reached); i++ {
		for _, next := range imports[reached[i]] {
			if !slices.Contains(reached, next) {
				reached = append(reached, next)
			}
		}
	}
	return reached
}
