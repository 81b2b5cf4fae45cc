package layout

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// procFile matches the ways to name a file that internal/linux/proc reads. Opening one descriptor's link or a namespace is
// not reading, and is not matched.
var procFile = func() *regexp.Regexp {
	const names = `(stat|status|maps|smaps|smaps_rollup|cgroup|fd|fdinfo(/[^"]*)?|task(/[^"]*)?)"`
	return regexp.MustCompile(`"/proc/[^/"]+/` + names + `|"/proc/" \+ .*"/` + names + `|Join\("/proc", .*"` + names +
		`|proc\.(Path|Head)\([^,]+, "` + names + `|ReadDir\("/proc"\)`)
}()

// readProcThemselves lists the files and packages that may name such a file.
var readProcThemselves = []string{
	"internal/linux/proc",
	"engine/criu",                // it writes smaps, from the bytes of maps
	"engine/criu/accounts.go",    // it hands smaps to CRIU unparsed
	"worker/doctor/crowds.go",    // it takes the size of the directory fd
	"testenv/fakehost/engine.go", // it names a descriptor of its own
}

func TestOnlyOnePackageReadsProcesses(t *testing.T) {
	eachNode(t, readProcThemselves, func(at token.Position, n ast.Node) {
		switch n.(type) {
		case *ast.CallExpr, *ast.BinaryExpr:
			if text := types.ExprString(n.(ast.Expr)); procFile.MatchString(text) {
				t.Errorf("%s has %s: read it with internal/linux/proc", at, text)
			}
		}
	})
}

func TestOnlyOnePackageSleeps(t *testing.T) {
	eachNode(t, []string{"internal/wait"}, func(at token.Position, n ast.Node) {
		var list []ast.Stmt
		switch n := n.(type) {
		case *ast.BlockStmt:
			list = n.List
		case *ast.CaseClause:
			list = n.Body
		case *ast.CommClause:
			list = n.Body
		}
		if slices.ContainsFunc(list, onlySleeps) {
			t.Errorf("%s: this block sleeps by hand: use internal/wait", at)
		}
	})
}

// onlySleeps reports whether a statement waits for time.After, and besides at most for the end of a context.
func onlySleeps(s ast.Stmt) bool {
	text := func(s ast.Stmt) string {
		if e, ok := s.(*ast.ExprStmt); ok {
			return types.ExprString(e.X)
		}
		return ""
	}
	choice, ok := s.(*ast.SelectStmt)
	if !ok {
		return strings.HasPrefix(text(s), "<-time.After(")
	}
	sleeps := false
	for _, c := range choice.Body.List {
		if comm := c.(*ast.CommClause).Comm; onlySleeps(comm) {
			sleeps = true
		} else if !strings.HasSuffix(text(comm), "ctx.Done()") {
			return false
		}
	}
	return sleeps
}

// The tests run in turn, and share the parsed files.
var (
	parsed    = map[string]*ast.File{}
	positions = token.NewFileSet()
)

// eachNode calls f with the syntax of the product, which is all but tests and testenv, except below those paths.
func eachNode(t *testing.T, except []string, f func(token.Position, ast.Node)) {
	t.Helper()
	each(t, func(_, file string, _ *ast.File) {
		if strings.HasSuffix(file, "_test.go") || below(file, "testenv") || slices.ContainsFunc(except, func(e string) bool { return below(file, e) }) {
			return
		}
		if parsed[file] == nil {
			src, err := parser.ParseFile(positions, filepath.Join("..", "..", file), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			parsed[file] = src
		}
		for n := range ast.Preorder(parsed[file]) {
			f(positions.Position(n.Pos()), n)
		}
	})
}
