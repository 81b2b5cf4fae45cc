package release

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

// apidiff is not in go.mod, so that it does not raise the versions of drover's own dependencies.
const apidiff = "golang.org/x/exp/cmd/apidiff@v0.0.0-20261121134650-e1094eeca1b5"

// Breaks returns the incompatible changes of the exported Go API from a release to the present source, as apidiff
// words them.
func Breaks(ctx context.Context, commit string) ([]string, error) {
	root, err := rootfs.ModuleRoot()
	if err != nil {
		return nil, err
	}
	if err := inHistory(ctx, root, commit); err != nil {
		return nil, err
	}
	scratch, err := os.MkdirTemp("", "drover-api-")
	if err != nil {
		return nil, errs.New(errs.Failed, "make a folder for release %.7s: %w", commit, err)
	}
	defer os.RemoveAll(scratch)
	if err := unpack(ctx, root, commit, scratch); err != nil {
		return nil, err
	}
	return breaksBetween(ctx, scratch, root)
}

// breaksBetween compares two source trees of the module drover.
func breaksBetween(ctx context.Context, old, present string) (breaks []string, err error) {
	tool, err := installApidiff(ctx)
	if err != nil {
		return nil, err
	}
	commands, err := output(ctx, old, nil, "go", "list", "-f", `{{if eq .Name "main"}}{{.ImportPath}}{{end}}`, "./...")
	if err != nil {
		return nil, err
	}
	scratch, err := os.MkdirTemp("", "drover-api-")
	if err != nil {
		return nil, errs.New(errs.Failed, "make a folder for the sources: %w", err)
	}
	defer os.RemoveAll(scratch)
	before, unmoved, exported := filepath.Join(scratch, "old"), filepath.Join(scratch, "present"), filepath.Join(scratch, "api.zip")
	released, err1 := undoMoves(old, before)
	forwarders, err2 := undoMoves(present, unmoved)
	err = errors.Join(err1, err2)
	for _, f := range forwarders {
		lacking, unread := f.lacks(old)
		breaks, err = append(breaks, lacking...), errors.Join(err, unread)
	}
	if err != nil {
		return nil, errs.New(errs.Failed, "follow the forwarders: %w", err)
	}
	if _, err := output(ctx, before, nil, tool, "-m", "-w", exported, "drover"); err != nil {
		return nil, err
	}
	report, err := output(ctx, unmoved, nil, tool, "-m", "-incompatible", exported, "drover")
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(report) {
		change := strings.TrimPrefix(strings.TrimSpace(line), "- ")
		inCommand := slices.ContainsFunc(strings.Fields(commands), func(pkg string) bool { return concerns(change, pkg) })
		hidden := slices.ContainsFunc(released, func(f forwarder) bool { return f.hides(change) })
		if !inCommand && !hidden && !raisesVersion(change) {
			breaks = append(breaks, change)
		}
	}
	return breaks, nil
}

// concerns reports whether a change is in the package with that import path.
func concerns(change, pkg string) bool {
	return strings.HasPrefix(change, "package "+pkg+":") || strings.HasPrefix(change, "."+strings.TrimPrefix(pkg, "drover")+".")
}

var versionChange = regexp.MustCompile(`^\S+(?:Version|Format): value changed from "?([\d.]+)"? to "?([\d.]+)"?$`)

// raisesVersion reports whether a change only raises a number whose name ends in Version or Format. Such a constant is
// there to rise.
func raisesVersion(change string) bool {
	m := versionChange.FindStringSubmatch(change)
	return m != nil && slices.Compare(numbers(m[1]), numbers(m[2])) < 0
}

func numbers(version string) (all []int) {
	for part := range strings.SplitSeq(version, ".") {
		n, _ := strconv.Atoi(part) // digits, or nothing
		all = append(all, n)
	}
	return all
}

// installApidiff returns the path of apidiff in the test bed's folder, and builds it if it is not there.
func installApidiff(ctx context.Context) (string, error) {
	bed, err := rootfs.Testbed()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(bed, "bin", path.Base(apidiff))
	tool := filepath.Join(dir, "apidiff")
	if _, err := os.Stat(tool); err == nil {
		return tool, nil
	}
	_, err = output(ctx, "", []string{"GOBIN=" + dir}, "go", "install", apidiff)
	return tool, err
}

// output runs a Go tool in dir, with the flags that let it share compiled packages with all other builds.
func output(ctx context.Context, dir string, env []string, program string, args ...string) (string, error) {
	var said strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stderr = dir, &said
	cmd.Env = slices.Concat(os.Environ(), env, []string{"CGO_ENABLED=0", "GOWORK=off", "GOFLAGS=" + os.Getenv("GOFLAGS") + " -trimpath -buildvcs=false"})
	out, err := cmd.Output()
	if err != nil {
		return "", errs.New(errs.Failed, "%s %s: %w\n%s", filepath.Base(program), strings.Join(args, " "), err, said.String())
	}
	return string(out), nil
}
