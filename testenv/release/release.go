// Package release builds the programs of drover's releases from this repository's history, so that tests can run them
// beside those of the present source. Start with Build.
package release

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

// Commits lists drover's releases, oldest first. CONTRIBUTING.md has the other steps for a new release.
var Commits = []string{
	"7af9d65c71b4bf1c8239663b1288332a3fa7f60f",
	"3783d0c7d1cd0182c4fb372688d0fea324414720",
	"ef5b2146fb7b717e8a579652cfc867e86b860511",
	"fbe181e7a39352f28b1afbcd3f5a0f91ce57596f",
}

// Drover is the package of the drover program.
const Drover = "cmd/drover"

// Build builds a static binary of pkg, such as "cmd/drover", from a release's source and returns its path. If the
// release lacks pkg, it builds the current pkg against the release's code. Binaries are cached in the test bed's
// directory.
func Build(ctx context.Context, commit, pkg string) (program string, err error) {
	bed, err := rootfs.Testbed()
	if err != nil {
		return "", err
	}
	root, err := rootfs.ModuleRoot()
	if err != nil {
		return "", err
	}
	if err := inHistory(ctx, root, commit); err != nil {
		return "", err
	}
	added, err := addition(ctx, root, commit, pkg)
	if err != nil {
		return "", err
	}
	dir := filepath.Join(bed, "releases", commit)
	program = filepath.Join(dir, filepath.Base(pkg)+added.suffix)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", errs.New(errs.Failed, "make the releases' folder: %w", err)
	}
	unlock, err := rootfs.Lock(ctx, os.Stderr, filepath.Join(dir, "lock"), unix.LOCK_EX)
	if err != nil {
		return "", err
	}
	defer unlock()
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	fmt.Fprintf(os.Stderr, "building %s of release %.7s, once\n", pkg, commit)
	scratch, err := os.MkdirTemp(dir, "building-")
	if err != nil {
		return "", errs.New(errs.Failed, "make a folder to build in: %w", err)
	}
	defer os.RemoveAll(scratch)
	if err := unpack(ctx, root, commit, scratch); err != nil {
		return "", err
	}
	if err := added.copyTo(filepath.Join(scratch, pkg)); err != nil {
		return "", err
	}
	return program, compile(ctx, scratch, pkg, program)
}

// inHistory returns an error that says what to do if the repository does not have the commit.
func inHistory(ctx context.Context, root, commit string) error {
	if err := git(ctx, root, "rev-parse", "--git-dir"); err != nil {
		return errs.New(errs.NotFound, "release %.7s is built from drover's history, and %s has none: %w", commit, root, err).
			WithNext("run this in a clone of drover's repository, with git installed")
	}
	if err := git(ctx, root, "cat-file", "-e", commit+"^{commit}"); err != nil {
		return errs.New(errs.NotFound, "release %.7s is not in the history that %s has: the clone is shallow, or of another repository", commit, root).
			WithNext("git fetch --unshallow")
	}
	return nil
}

// added is a package of the present source that a release does not have; the zero value is none.
type added struct {
	files  []string
	suffix string // changes with their content
}

func addition(ctx context.Context, root, commit, pkg string) (a added, err error) {
	if err := git(ctx, root, "cat-file", "-e", commit+":"+pkg); err == nil {
		return a, nil
	}
	if a.files, err = filepath.Glob(filepath.Join(root, pkg, "*.go")); err != nil || len(a.files) == 0 {
		return a, errs.New(errs.NotFound, "there is no package %s, neither in release %.7s nor in %s", pkg, commit, root)
	}
	sum := sha256.New()
	for _, f := range a.files {
		text, err := os.ReadFile(f)
		if err != nil {
			return a, errs.New(errs.Failed, "read what is added to release %.7s: %w", commit, err)
		}
		fmt.Fprintf(sum, "%s %d\n%s", filepath.Base(f), len(text), text)
	}
	a.suffix = fmt.Sprintf("-%x", sum.Sum(nil)[:6])
	return a, nil
}

func (a added) copyTo(dir string) error {
	for _, f := range a.files {
		text, err := os.ReadFile(f)
		if err == nil {
			err = os.MkdirAll(dir, 0o755)
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, filepath.Base(f)), text, 0o600)
		}
		if err != nil {
			return errs.New(errs.Failed, "add %s to a release's source: %w", f, err)
		}
	}
	return nil
}

// unpack writes the commit's source to dir.
func unpack(ctx context.Context, root, commit, dir string) error {
	archive := filepath.Join(dir, "source.tar")
	if err := git(ctx, root, "archive", "--output", archive, commit); err != nil {
		return errs.New(errs.Failed, "take release %.7s out of the history: %w", commit, err)
	}
	defer os.Remove(archive)
	if said, err := exec.CommandContext(ctx, "tar", "-xf", archive, "-C", dir).CombinedOutput(); err != nil {
		return errs.New(errs.Failed, "unpack release %.7s: %w: %s", commit, err, strings.TrimSpace(string(said)))
	}
	return nil
}

// compile builds a package of the source in dir. The program has its name only once it is whole.
func compile(ctx context.Context, dir, pkg, program string) error {
	fresh := filepath.Join(dir, "program")
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w", "-o", fresh, "./"+pkg)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off")
	if said, err := cmd.CombinedOutput(); err != nil {
		return errs.New(errs.Failed, "build a release's %s: %w\n%s", pkg, err, said)
	}
	if err := os.Rename(fresh, program); err != nil {
		return errs.New(errs.Failed, "keep a release's %s: %w", pkg, err)
	}
	return nil
}

func git(ctx context.Context, root string, args ...string) error {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = root
	if said, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("git %s: %w: %s", args[0], err, strings.TrimSpace(string(said)))
	}
	return nil
}
