package layout

import (
	"go/ast"
	"maps"
	"slices"
	"strings"
	"testing"
)

const workerFolders = "worker/internal/"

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

// Go forbids only cycles of packages. Two folders can still depend on each other through their subpackages.
func TestNoTwoFoldersOfTheWorkerImportEachOther(t *testing.T) {
	folder := func(path string) string {
		name, _, _ := strings.Cut(strings.TrimPrefix(path, workerFolders), "/")
		return name
	}
	examples := map[[2]string]string{}
	for from, imports := range productImports(t) {
		for _, to := range imports {
			if strings.HasPrefix(from, workerFolders) && strings.HasPrefix(to, workerFolders) {
				examples[[2]string{folder(from), folder(to)}] = from + " imports " + to
			}
		}
	}
	if len(examples) == 0 {
		t.Fatalf("%s has no imports, so this test checks nothing", workerFolders)
	}
	for pair, there := range examples {
		if back := examples[[2]string{pair[1], pair[0]}]; pair[0] < pair[1] && back != "" {
			t.Errorf("%s, and %s: move what both folders need into one of them", there, back)
		}
	}
}

func TestTheWorkersStateDependsOnNoDriver(t *testing.T) {
	imports := productImports(t)
	reached := slices.DeleteFunc(slices.Sorted(maps.Keys(imports)), func(dir string) bool { return !below(dir, workerFolders+"state") })
	if len(reached) == 0 {
		t.Fatal("the worker has no folder state, so this test checks nothing")
	}
	for i := 0; i < len(reached); i++ {
		for _, next := range imports[reached[i]] {
			if below(next, workerFolders+"driver") {
				t.Errorf("the worker's state depends on %s through %s", next, reached[i])
			} else if !slices.Contains(reached, next) {
				reached = append(reached, next)
			}
		}
	}
}
