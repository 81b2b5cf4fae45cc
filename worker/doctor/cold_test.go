package doctor

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	workerapi "drover/worker/api"
)

// aboutStarts are the checks of a source that count for a cold move. Such a check marks those of its findings that
// concern only a dump or a restore with OnlyLive.
var aboutStarts = []string{"clients", "cold", "container", "service manager", "set", "volumes", "worker"}

// ofTargets are the checks that only a target makes. checkColdTarget chooses among them.
var ofTargets = []string{"address", "capabilities", "cpu", "criu", "directories", "disk", "hardening", "kernel", "name", "pids", "ports", "root", "users"}

// checksInSource returns the name of every check that the doctor makes, with those of units.
func checksInSource(t *testing.T) []string {
	found := map[string]bool{workerapi.CheckClients: true, workerapi.CheckCold: true, workerapi.CheckSet: true, workerapi.CheckPause: true}
	add := func(e ast.Expr) {
		if pair, ok := e.(*ast.KeyValueExpr); ok {
			e = pair.Value
		}
		if text, ok := e.(*ast.BasicLit); ok && text.Kind == token.STRING {
			name, _ := strconv.Unquote(text.Value)
			found[name] = true
		}
	}
	named := func(e ast.Expr, names ...string) bool {
		if field, ok := e.(*ast.SelectorExpr); ok {
			e = field.Sel
		}
		id, ok := e.(*ast.Ident)
		return ok && slices.Contains(names, id.Name)
	}
	var paths []string
	for _, pattern := range []string{"*.go", "check/*.go", "../driver/unit/check_*.go"} {
		matches, _ := filepath.Glob(pattern)
		paths = append(paths, matches...)
	}
	for _, path := range slices.DeleteFunc(paths, func(p string) bool { return strings.HasSuffix(p, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.CallExpr:
				if named(n.Fun, "OK", "Flag", "Refuse", "Warn", "Resettable", "say", "RefuseEach") && len(n.Args) > 1 {
					add(n.Args[0])
				}
			case *ast.CompositeLit:
				if named(n.Type, "Blocker", "Finding") && len(n.Elts) > 0 {
					add(n.Elts[0])
				}
			case *ast.ValueSpec:
				if strings.HasSuffix(strings.ToLower(n.Names[0].Name), "check") && len(n.Values) > 0 {
					add(n.Values[0])
				}
			}
			return true
		})
	}
	return slices.Sorted(maps.Keys(found))
}

func TestEveryCheckSaysWhetherItCountsForAColdMove(t *testing.T) {
	all := checksInSource(t)
	for _, check := range all {
		inv := workerapi.Inventory{Findings: []workerapi.Finding{{Check: check, Verdict: workerapi.NoGo}}}
		switch counts := len(inv.ForCold().Findings) > 0; {
		case counts && !slices.Contains(aboutStarts, check) && !slices.Contains(ofTargets, check):
			t.Errorf("%q would refuse a cold move: add it to aboutDumps in worker/api, or to a list of this test", check)
		case !counts && slices.Contains(aboutStarts, check):
			t.Errorf("%q does not count for a cold move", check)
		}
	}
	for _, check := range slices.Concat(aboutStarts, ofTargets) {
		if !slices.Contains(all, check) {
			t.Errorf("no check is called %q, or this test does not find it", check)
		}
	}
}

func TestATruncatedInventoryRefusesAColdMove(t *testing.T) {
	inv := workerapi.Inventory{Truncated: true}
	if got := inv.ForCold().ForCold().Findings; len(got) != 1 || !isRefusal(got[0]) {
		t.Errorf("got %+v", got)
	}
}
