// Package built builds this module's programs and test binaries for the test hosts: static, because the hosts have
// another C library, and once, however many tests and processes ask. Start with Program.
package built

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

// DirEnv names a folder whose programs are of the present source. They are used as they are, and missing ones are added.
// Without it they are kept in the checkout, also if it shares its test bed with another, and each process brings those that
// it uses up to date.
const DirEnv = "DROVER_PROGRAMS"

// Drover is the package of the drover program.
const Drover = "./cmd/drover"

// Program returns the path of a program, such as "./testenv/victims/counter", built with the tags. A folder with a
// main.c is a C program.
func Program(ctx context.Context, pkg string, tags ...string) (string, error) {
	return ProgramFor(ctx, runtime.GOARCH, pkg, tags...)
}

// ProgramFor is Program for an architecture, such as "arm64".
func ProgramFor(ctx context.Context, arch, pkg string, tags ...string) (string, error) {
	t := target{arch: arch}
	return Once(ctx, t.name(strings.Join(append([]string{filepath.Base(pkg)}, tags...), "-")), func(path string) error {
		root, err := rootfs.ModuleRoot()
		if err != nil {
			return err
		}
		source := filepath.Join(root, pkg, "main.c")
		if _, err := os.Stat(source); err != nil {
			return t.link(ctx, path, pkg, "build", "-tags", strings.Join(tags, ","))
		}
		return t.compileC(ctx, path, source)
	})
}

// Tests returns the path of a package's test binary.
func Tests(ctx context.Context, pkg string) (string, error) {
	return TestsFor(ctx, runtime.GOARCH, pkg)
}

// TestsFor is Tests for an architecture.
func TestsFor(ctx context.Context, arch, pkg string) (string, error) {
	return target{arch: arch}.tests(ctx, pkg)
}

// TestsName returns the file name under which Tests looks for a package's test binary in DirEnv.
func TestsName(pkg string) string { return strings.ReplaceAll(filepath.Clean(pkg), "/", "-") + ".test" }

// RaceProgram returns the path of a Go program with the race detector. hosttest.FailOnRaces reads its reports. CRIU
// cannot be expected to dump it, because the detector maps terabytes.
func RaceProgram(ctx context.Context, pkg string) (string, error) {
	t := target{arch: runtime.GOARCH, detector: true}
	return Once(ctx, t.name(filepath.Base(pkg)), func(path string) error { return t.link(ctx, path, pkg, "build") })
}

// RaceTests returns the path of a package's test binary with the race detector, like RaceProgram.
func RaceTests(ctx context.Context, pkg string) (string, error) {
	return target{arch: runtime.GOARCH, detector: true}.tests(ctx, pkg)
}

// current has the paths that this process has brought up to date.
var current sync.Map

// Once returns the path of the named file or folder, after calling build with it if it is missing or may be outdated.
func Once(ctx context.Context, name string, build func(path string) error) (string, error) {
	dir, trusted := os.Getenv(DirEnv), true
	if dir == "" {
		root, err := rootfs.ModuleRoot()
		if err != nil {
			return "", err
		}
		dir, trusted = filepath.Join(root, ".testbed", "programs"), false
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", errs.New(errs.Failed, "make the programs' folder: %w", err)
	}
	path := filepath.Join(dir, name)
	unlock, err := rootfs.Lock(ctx, io.Discard, path+".lock", unix.LOCK_EX)
	if err != nil {
		return "", err
	}
	defer unlock()
	_, checked := current.Load(path)
	if _, err := os.Stat(path); err == nil && (trusted || checked) {
		return path, nil
	}
	if err := build(path); err != nil {
		os.RemoveAll(path)
		return "", err
	}
	current.Store(path, true)
	return path, nil
}
