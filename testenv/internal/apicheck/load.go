// Package apicheck compares the exported Go API of two source trees of the module drover. Start with Load and Breaks.
//
// Its rules are those of golang.org/x/exp/apidiff. That library compares one package at a time and identifies the types
// of other packages by import path. So it reports a type as changed that has moved behind an alias, and never examines
// the fields and methods of an internal type that a public signature exposes. drover has many of both, so this package
// follows types through the whole module.
package apicheck

import (
	"context"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"drover/internal/errs"
)

const module = "drover/"

// API holds the packages that a program outside the module can import, by their folder.
type API map[string]*types.Package

// Load compiles the source tree in dir and returns its API.
func Load(ctx context.Context, dir string) (API, error) {
	var stderr strings.Builder
	// With these flags, the compiled packages are shared with all other builds.
	cmd := exec.CommandContext(ctx, "go", "list", "-trimpath", "-buildvcs=false", "-export",
		"-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}} {{.Export}}{{end}}`, "./...")
	cmd.Dir, cmd.Stderr, cmd.Env = dir, &stderr, append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off")
	out, err := cmd.Output()
	if err != nil {
		return nil, errs.New(errs.Failed, "compile %s: %w\n%s", dir, err, stderr.String())
	}
	compiled := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		compiled[path] = file
	}
	packages := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(compiled[path]) })
	api := API{}
	for path := range compiled {
		if slices.Contains(strings.Split(path, "/"), "internal") {
			continue
		}
		if api[strings.TrimPrefix(path, module)], err = packages.Import(path); err != nil {
			return nil, errs.New(errs.Failed, "read the types of %s in %s: %w", path, dir, err)
		}
	}
	return api, nil
}

// objects returns the exported package-level declarations, by names such as "engine/criu.New".
func (api API) objects() map[string]types.Object {
	all := map[string]types.Object{}
	for dir, p := range api {
		for _, name := range p.Scope().Names() {
			if token.IsExported(name) {
				all[dir+"."+name] = p.Scope().Lookup(name)
			}
		}
	}
	return all
}
