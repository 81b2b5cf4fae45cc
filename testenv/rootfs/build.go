package rootfs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Build creates the root file system if necessary and returns its path. It installs the tools that it needs with apt,
// takes about a minute and is safe to interrupt. Concurrent builds wait for each other, and a rebuild waits until no
// bed uses the old one.
func Build(ctx context.Context, log io.Writer) (string, error) {
	if err := requireDebian(); err != nil {
		return "", err
	}
	bed, err := Testbed()
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(bed, 0o755); err != nil {
		return "", errs.New(errs.Failed, "make the test bed's folder: %w", err)
	}
	dir := filepath.Join(bed, "rootfs")
	if built(bed) {
		fmt.Fprintf(log, "%s is up to date\n", dir)
		return dir, nil
	}
	unlock, err := Lock(ctx, log, lockFile(bed), unix.LOCK_EX)
	if err != nil {
		return "", err
	}
	defer unlock()
	if built(bed) { // another process built it while we waited
		return dir, nil
	}
	started := time.Now()
	if err := build(ctx, log, bed, dir); err != nil {
		return "", err
	}
	fmt.Fprintf(log, "built %s in %s\n", dir, time.Since(started).Round(time.Second))
	return dir, nil
}

// Use keeps the root file system from being rebuilt until the returned function is called or the process ends.
func Use(ctx context.Context, log io.Writer) (release func(), err error) {
	bed, err := Testbed()
	if err != nil {
		return nil, err
	}
	return Lock(ctx, log, lockFile(bed), unix.LOCK_SH)
}

func build(ctx context.Context, log io.Writer, bed, dir string) error {
	if err := Install(ctx, log, "mmdebstrap", "gcc", "libc6-dev"); err != nil {
		return err
	}
	from, err := mirror(ctx)
	if err != nil {
		return err
	}
	scratch, err := os.MkdirTemp(bed, "building-")
	if err != nil {
		return errs.New(errs.Failed, "make a folder to build in: %w", err)
	}
	defer os.RemoveAll(scratch)
	fmt.Fprintf(log, "building %s (Debian %s, criu from %s); this takes about a minute\n", dir, suite, criuSuite)
	fresh := filepath.Join(scratch, "rootfs")
	if err := bootstrap(ctx, bed, from, scratch, fresh); err != nil {
		return err
	}
	if err := addTools(ctx, fresh); err != nil {
		return err
	}
	return replace(bed, dir, fresh)
}

func bootstrap(ctx context.Context, bed, mirror, scratch, fresh string) error {
	if err := os.Chmod(scratch, 0o755); err != nil {
		return errs.New(errs.Failed, "open the build folder to apt's own user: %w", err)
	}
	prefs := filepath.Join(scratch, "preferences")
	if err := os.WriteFile(prefs, preferences, 0o644); err != nil {
		return errs.New(errs.Failed, "write apt's preferences: %w", err)
	}
	lists := listsOf(bed, mirror)
	cmd := exec.CommandContext(ctx, "mmdebstrap", append(lists.args(), bootstrapArgs(fresh, prefs)...)...)
	cmd.Stdin = strings.NewReader(sources(mirror))
	if out, err := cmd.CombinedOutput(); err != nil {
		return errs.New(errs.Failed, "mmdebstrap: %w: %s", err, lastLines(string(out), 8)).
			WithNext("see that the mirror of this machine's apt sources holds %s and %s", suite, criuSuite)
	}
	return lists.markFetched()
}

// addTools puts the criu wrapper first in PATH and the shim it may preload beside it.
func addTools(ctx context.Context, fresh string) error {
	tools := filepath.Join(fresh, toolDir)
	if err := os.MkdirAll(tools, 0o755); err != nil {
		return errs.New(errs.Failed, "make the folder for the test bed's tools: %w", err)
	}
	source := filepath.Join(tools, "shim.c")
	if err := os.WriteFile(source, shimSource, 0o644); err != nil {
		return errs.New(errs.Failed, "write the shim's source: %w", err)
	}
	gcc := exec.CommandContext(ctx, "gcc", "-O2", "-Wall", "-shared", "-fPIC", "-o", filepath.Join(tools, "shim.so"), source, "-ldl")
	if out, err := gcc.CombinedOutput(); err != nil {
		return errs.New(errs.Failed, "compile the criu shim: %w: %s", err, lastLines(string(out), 5))
	}
	if err := os.WriteFile(filepath.Join(fresh, "usr/local/sbin/criu"), criuWrapper, 0o755); err != nil {
		return errs.New(errs.Failed, "write the criu wrapper: %w", err)
	}
	return nil
}

// replace replaces the old root file system with the fresh one. It removes the stamp first and writes it last, so that
// a crash in between leaves nothing that looks complete.
func replace(bed, dir, fresh string) error {
	if err := os.RemoveAll(stampFile(bed)); err != nil {
		return errs.New(errs.Failed, "remove the old stamp: %w", err)
	}
	if err := errors.Join(os.RemoveAll(dir), os.RemoveAll(layersDir(bed))); err != nil {
		return errs.New(errs.Failed, "remove the old root file system: %w", err)
	}
	if err := os.Rename(fresh, dir); err != nil {
		return errs.New(errs.Failed, "put the root file system in place: %w", err)
	}
	if err := os.WriteFile(stampFile(bed), []byte(Recipe()), 0o644); err != nil {
		return errs.New(errs.Failed, "write the stamp: %w", err)
	}
	return nil
}

// lockFile returns the path of the root file system's lock. Users lock it shared, and a rebuild locks it exclusively.
func lockFile(bed string) string { return filepath.Join(bed, "rootfs.lock") }

// Lock locks a file, creating it if necessary. how is unix.LOCK_SH or unix.LOCK_EX. The lock lasts until unlock or
// process exit.
func Lock(ctx context.Context, log io.Writer, file string, how int) (unlock func(), err error) {
	f, err := os.OpenFile(file, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, errs.New(errs.Failed, "open a lock of the test bed: %w", err)
	}
	said := false
	for {
		err := unix.Flock(int(f.Fd()), how|unix.LOCK_NB)
		if err == nil {
			return func() { f.Close() }, nil
		}
		if err != unix.EWOULDBLOCK && err != unix.EINTR {
			f.Close()
			return nil, errs.New(errs.Failed, "lock %s: %w", file, err)
		}
		if !said {
			fmt.Fprintf(log, "waiting for a running bed or another build to release %s\n", file)
			said = true
		}
		select {
		case <-ctx.Done():
			f.Close()
			return nil, errs.New(errs.Timeout, "wait for %s: %w", file, ctx.Err()).
				WithNext("close the beds that run: `go run ./testenv/testbed list`")
		case <-time.After(100 * time.Millisecond):
		}
	}
}
