package main

import (
	"bytes"
	"context"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"drover/internal/errs"
)

// goPackage is what `go list` says of a package.
type goPackage struct {
	ImportPath, Dir                    string
	GoFiles, TestGoFiles, XTestGoFiles []string
	Deps, TestImports, XTestImports    []string
}

// listPackages returns the packages below the working directory that have tests.
func listPackages(ctx context.Context) (all []goPackage, err error) {
	cmd := exec.CommandContext(ctx, "go", "list", "-json", "./...")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, errs.New(errs.Failed, "list the packages: %w", err)
	}
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); {
		var p goPackage
		if err := dec.Decode(&p); err != nil {
			return nil, errs.New(errs.Failed, "read the list of packages: %w", err)
		}
		if len(p.TestGoFiles)+len(p.XTestGoFiles) > 0 {
			all = append(all, p)
		}
	}
	return all, nil
}

// name is the package's path in the module.
func (p goPackage) name() string { return shortName(p.ImportPath) }

func shortName(importPath string) string { return strings.TrimPrefix(importPath, "drover/") }

// uses reports whether the package is, depends on or tests with one of the packages, or one below them.
func (p goPackage) uses(packages ...string) bool {
	return slices.ContainsFunc(slices.Concat([]string{p.ImportPath}, p.Deps, p.TestImports, p.XTestImports), func(path string) bool {
		return slices.ContainsFunc(packages, func(top string) bool { return path == top || strings.HasPrefix(path, top+"/") })
	})
}

func (p goPackage) needsMachines() bool { return p.uses("drover/testenv/vm") }

func (p goPackage) needsHosts() bool {
	return p.uses("drover/testenv/host", "drover/testenv/rootfs", "drover/testenv/cluster")
}

// startsGoroutines reports whether the package or its tests do so in their own source, or have an HTTP server do it.
func (p goPackage) startsGoroutines() bool {
	starts := false
	for _, file := range slices.Concat(p.GoFiles, p.TestGoFiles, p.XTestGoFiles) {
		src, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, file), nil, parser.SkipObjectResolution)
		if err != nil {
			return true // the compiler will say why
		}
		ast.Inspect(src, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt:
				starts = true
			case *ast.SelectorExpr:
				starts = starts || slices.Contains([]string{"Go", "AfterFunc", "Parallel", "Serve", "NewServer"}, n.Sel.Name)
			}
			return !starts
		})
	}
	return starts
}

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(one T) bool { return !keep(one) })
}

func unitPackages(all []goPackage) []goPackage {
	return filter(all, func(p goPackage) bool { return !p.needsHosts() && !p.needsMachines() })
}

// concurrentPackages leaves out the simulator, whose goroutines each have a world of their own.
func concurrentPackages(all []goPackage) []goPackage {
	return filter(unitPackages(all), func(p goPackage) bool { return p.name() != "testenv/sim" && p.startsGoroutines() })
}

// hostTests returns the tests of all packages that need test hosts or virtual machines.
func hostTests(all []goPackage) (tests []hostTest, err error) {
	for _, p := range filter(all, func(p goPackage) bool { return p.needsHosts() || p.needsMachines() }) {
		of, err := p.tests()
		if err != nil {
			return nil, err
		}
		tests = append(tests, of...)
	}
	return tests, nil
}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)($|\P{Ll})`)

// tests reads the package's tests from its source, so that only the packages of chosen tests have to be built.
func (p goPackage) tests() (tests []hostTest, err error) {
	for _, file := range slices.Concat(p.TestGoFiles, p.XTestGoFiles) {
		src, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, file), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, errs.New(errs.Failed, "list the tests of %s: %w", p.name(), err)
		}
		for _, decl := range src.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.Name != "TestMain" && testName.MatchString(f.Name.Name) {
				tests = append(tests, hostTest{pkg: p.name(), file: p.name() + "/" + file, name: f.Name.Name})
			}
		}
	}
	return tests, nil
}
