package layout

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// measuring lists the packages whose tests measure speed, or wait for programs on hosts that have clocks of their own.
var measuring = []string{"testenv/bench", "testenv/e2e", "testenv/install", "testenv/vm", "testenv/year"}

// inBubbles lists the packages whose tests enter a synctest bubble through a helper in another file.
var inBubbles = []string{"coordinator", "coordinator/consensus"}

// generous matches a limit that only a hang reaches.
var generous = regexp.MustCompile(`(?i)patience|testwait\.Limit|time\.(Minute|Hour)`)

// testFile is the syntax of a file of tests.
type testFile struct {
	*ast.File
	name string
	set  *token.FileSet
}

// imported returns the name under which the file has imported a package, or "".
func (f testFile) imported(path, name string) string {
	for _, i := range f.Imports {
		if i.Path.Value == strconv.Quote(path) && i.Name != nil {
			return i.Name.Name
		} else if i.Path.Value == strconv.Quote(path) {
			return name
		}
	}
	return ""
}

// hasBubbles reports whether the file's tests may run in a bubble's time.
func (f testFile) hasBubbles() bool {
	return f.imported("testing/synctest", "synctest") != "" || slices.Contains(inBubbles, filepath.Dir(f.name))
}

// explained reports whether a node's line has a comment.
func (f testFile) explained(n ast.Node) bool {
	line := f.set.Position(n.Pos()).Line
	return slices.ContainsFunc(f.Comments, func(c *ast.CommentGroup) bool { return f.set.Position(c.Pos()).Line == line })
}

// testFiles has the files of all tests, once one test has parsed them.
var testFiles []testFile

func parseTests(t *testing.T) (all []testFile) {
	t.Helper()
	set := token.NewFileSet()
	each(t, func(_, file string, _ *ast.File) {
		if !strings.HasSuffix(file, "_test.go") {
			return
		}
		src, err := parser.ParseFile(set, filepath.Join("..", "..", file), nil, parser.SkipObjectResolution|parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, testFile{src, file, set})
	})
	return all
}

// eachTestNode calls check with the syntax of all tests, except below those paths, and reports what it returns.
func eachTestNode(t *testing.T, except []string, check func(testFile, ast.Node) (fault string)) {
	t.Helper()
	if testFiles == nil {
		testFiles = parseTests(t)
	}
	for _, f := range testFiles {
		if slices.ContainsFunc(except, func(e string) bool { return below(f.name, e) }) {
			continue
		}
		for n := range ast.Preorder(f.File) {
			if fault := check(f, n); fault != "" {
				t.Errorf("%s:%d %s", f.name, f.set.Position(n.Pos()).Line, fault)
			}
		}
	}
}

// callOf returns the first argument if n calls that function, such as "time.After".
func callOf(n ast.Node, function string) (argument string, is bool) {
	call, ok := n.(*ast.CallExpr)
	if !ok || len(call.Args) == 0 || types.ExprString(call.Fun) != function {
		return "", false
	}
	return types.ExprString(call.Args[0]), true
}

// The linter asks for the reason of each time.Sleep. These ways to sleep would evade it.
func TestNoTestHidesASleep(t *testing.T) {
	selected := map[ast.Stmt]bool{}
	eachTestNode(t, measuring, func(f testFile, n ast.Node) string {
		if c, ok := n.(*ast.CommClause); ok {
			selected[c.Comm] = true
		}
		s, ok := n.(*ast.ExprStmt)
		if !ok || selected[s] {
			return ""
		}
		if text := types.ExprString(s.X); strings.HasPrefix(text, "<-time.After(") || strings.HasPrefix(text, "wait.For(") && !f.hasBubbles() {
			return "sleeps: wait for a condition with testenv/testwait, or call time.Sleep and give the reason"
		}
		return ""
	})
}

func TestNoTestAsksTheMachineToBeFast(t *testing.T) {
	eachTestNode(t, measuring, func(f testFile, n ast.Node) string {
		limit, found := callOf(n, "time.After")
		if b, ok := n.(*ast.BinaryExpr); ok && (b.Op == token.GTR || b.Op == token.GEQ) {
			_, found = callOf(b.X, "time.Since")
			limit = types.ExprString(b.Y)
			found = found || types.ExprString(b.X) == "took" && strings.Contains(limit, "time.")
		}
		if !found || generous.MatchString(limit) || f.explained(n) || f.hasBubbles() {
			return ""
		}
		return "limits real time to " + limit + ": use synctest or testwait.Limit, or say on the line why a busy machine passes"
	})
}

func TestAllChanceInTestsHasASeed(t *testing.T) {
	benchmarks := []string{"testenv/bench"} // their data has to be new each time
	eachTestNode(t, benchmarks, func(f testFile, n ast.Node) string {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return ""
		}
		pkg, function, _ := strings.Cut(types.ExprString(call.Fun), ".")
		switch pkg {
		case "":
		case f.imported("math/rand", "rand"), f.imported("math/rand/v2", "rand"), f.imported("crypto/rand", "rand"):
			if !strings.HasPrefix(function, "New") {
				return "draws without a seed: use testenv/testseed"
			}
		case f.imported("pgregory.net/rapid", "rapid"):
			if function == "Check" || function == "MakeCheck" {
				return "draws without a seed: use testenv/testseed/property"
			}
		}
		return ""
	})
}
