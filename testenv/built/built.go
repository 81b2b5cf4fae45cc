// Package built builds this module's programs and test binaries for the test hosts: static, because the hosts have
// another C library, and once, however many tests and processes ask. Start with Program.
package built

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/testenv/internal/race"
	"drover/testenv/rootfs"
)

// DirEnv names a folder whose programs are of the present source. They are used as they are, and missing ones are added.
// Without it they are kept in the test bed's folder, and each process brings those that it uses up to date.
const DirEnv = "DROVER_PROGRAMS"

// Drover is the package of the drover program.
const Drover = "./cmd/drover"

// Program returns the path of a program, such as "./testenv/victims/counter", built with the tags. A folder with a
// main.c is a C program.
func Program(ctx context.Context, pkg string, tags ...string) (string, error) {
	name := strings.Join(append([]string{filepath.Base(pkg)}, tags...), "-")
	return Once(ctx, name, func(path string) error {
		root, err := rootfs.ModuleRoot()
		if err != nil {
			return err
		}
		source := filepath.Join(root, pkg, "main.c")
		if _, err := os.Stat(source); err != nil {
			return link(ctx, path, pkg, false, "build", "-tags", strings.Join(tags, ","))
		}
		if said, err := exec.CommandContext(ctx, "gcc", "-O2", "-Wall", "-static", "-pthread", "-o", path, source).CombinedOutput(); err != nil {
			return errs.New(errs.Failed, "build %s: %w\n%s", pkg, err, said).WithNext("apt-get install gcc libc6-dev")
		}
		return nil
	})
}

// Tests returns the path of a package's test binary.
func Tests(ctx context.Context, pkg string) (string, error) {
	return tests(ctx, pkg, ".test", false)
}

// RaceProgram returns the path of a Go program with the race detector. hosttest.FailOnRaces reads its reports. CRIU
// cannot be expected to dump it, because the detector maps terabytes.
func RaceProgram(ctx context.Context, pkg string) (string, error) {
	return Once(ctx, filepath.Base(pkg)+"-race", func(path string) error { return link(ctx, path, pkg, true, "build") })
}

// RaceTests returns the path of a package's test binary with the race detector, like RaceProgram.
func RaceTests(ctx context.Context, pkg string) (string, error) {
	return tests(ctx, pkg, "-race.test", true)
}

func tests(ctx context.Context, pkg, suffix string, detector bool) (string, error) {
	name := strings.ReplaceAll(filepath.Clean(pkg), "/", "-") + suffix
	return Once(ctx, name, func(path string) error { return link(ctx, path, pkg, detector, "test", "-c", "-vet", "off") })
}

// current has the paths that this process has brought up to date.
var current sync.Map

// Once returns the path of the named file or folder, after calling build with it if it is missing or may be outdated.
func Once(ctx context.Context, name string, build func(path string) error) (string, error) {
	dir, trusted := os.Getenv(DirEnv), true
	if dir == "" {
		bed, err := rootfs.Testbed()
		if err != nil {
			return "", err
		}
		dir, trusted = filepath.Join(bed, "programs"), false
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

// link runs a go command that writes a binary. Go leaves one alone that is up to date. The flags are those of the
// Makefile and of the race stage, so that all builds share their compiled packages.
func link(ctx context.Context, path, pkg string, detector bool, verb ...string) error {
	root, err := rootfs.ModuleRoot()
	if err != nil {
		return err
	}
	ldflags, cgo := "-w", "CGO_ENABLED=0"
	if detector {
		static, err := race.LinkerFlags(path + ".c")
		if err != nil {
			return err
		}
		verb, ldflags, cgo = append(verb, race.Flags()...), "-w "+static, "CGO_ENABLED=1"
	}
	cmd := exec.CommandContext(ctx, "go", append(verb, "-trimpath", "-ldflags", ldflags, "-o", path, pkg)...)
	cmd.Dir, cmd.Env = root, append(os.Environ(), cgo)
	if said, err := cmd.CombinedOutput(); err != nil {
		return errs.New(errs.Failed, "build %s: %w\n%s", pkg, err, said)
	}
	return nil
}
