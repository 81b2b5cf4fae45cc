package vm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/testenv/built"
	"drover/testenv/rootfs"
)

// parts are what a machine boots from.
type parts struct {
	qemu   string  // a folder that QEMU is unpacked in
	kernel string  // a folder that fetchKernel has filled
	guest  string  // the program that is pid 1
	layers []layer // of the test hosts' root file system, the lowest last
}

// layer is one of rootfs.Layers as a disk.
type layer struct{ name, disk string }

// build makes the parts that the test bed's folder lacks. It installs what it needs through apt.
func build(ctx context.Context, log io.Writer, k Kernel, with []string) (parts, error) {
	if _, err := rootfs.Build(ctx, log); err != nil {
		return parts{}, err
	}
	layers, err := rootfs.Layers(ctx, log, with...)
	if err != nil {
		return parts{}, err
	}
	dir, err := k.folder()
	if err != nil {
		return parts{}, err
	}
	p := parts{qemu: filepath.Join(dir, "qemu")}
	if p.guest, err = built.ProgramFor(ctx, k.Arch(), "./testenv/vm/guest"); err != nil {
		return p, err
	}
	unlock, err := rootfs.Lock(ctx, log, dir+".lock", unix.LOCK_EX)
	if err != nil {
		return p, err
	}
	defer unlock()
	if p.kernel, err = keepKernel(ctx, log, k, dir); err != nil {
		return p, err
	}
	if err := keep(log, p.qemu, qemuSuite, func() error { return fetchQEMU(ctx, k.Arch(), p.qemu) }); err != nil {
		return p, err
	}
	recipe := rootfs.Recipe()
	if k.Arch() != runtime.GOARCH {
		recipe += rootfs.ForeignRecipe()
	}
	for i := range layers {
		name := filepath.Base(layers[i])
		disk := filepath.Join(dir, name, "disk")
		if err := keep(log, filepath.Dir(disk), recipe, func() error { return makeLayerDisk(ctx, log, k.Arch(), layers[i:], disk) }); err != nil {
			return p, err
		}
		p.layers = append(p.layers, layer{name, disk})
	}
	return p, nil
}

// folder makes and returns the folder for the parts of the kernel's architecture.
func (k Kernel) folder() (string, error) {
	bed, err := rootfs.Testbed()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(bed, "vm", k.Arch())
	return dir, errs.WrapAs(errs.Failed, os.MkdirAll(dir, 0o755), "make the machines' folder")
}

// keepKernel installs the tools that all parts need, and returns the kernel's folder in dir. The caller has locked dir.
func keepKernel(ctx context.Context, log io.Writer, k Kernel, dir string) (string, error) {
	if err := rootfs.Install(ctx, log, "mmdebstrap", "xz-utils", "e2fsprogs", "kmod"); err != nil {
		return "", err
	}
	kept := filepath.Join(dir, "linux-"+k.suite())
	return kept, keep(log, kept, kernelScript, func() error { return fetchKernel(ctx, k, kept) })
}

// makeLayerDisk makes a disk of layers[0], with the programs of an architecture.
func makeLayerDisk(ctx context.Context, log io.Writer, arch string, layers []string, image string) error {
	if arch == runtime.GOARCH {
		return makeDisk(ctx, layers[0], image)
	}
	scratch := image + ".files"
	defer os.RemoveAll(scratch)
	if err := rootfs.Foreign(ctx, log, arch, layers, scratch); err != nil {
		return err
	}
	return makeDisk(ctx, scratch, image)
}

// keep empties a folder and calls fill, unless the folder was filled by the same recipe.
func keep(log io.Writer, dir, recipe string, fill func() error) error {
	stamp := filepath.Join(dir, "stamp")
	if have, err := os.ReadFile(stamp); err == nil && string(have) == recipe {
		return nil
	}
	started := time.Now()
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755)); err != nil {
		return errs.New(errs.Failed, "make the machines' folder: %w", err)
	}
	if err := fill(); err != nil {
		return err
	}
	if err := os.WriteFile(stamp, []byte(recipe), 0o644); err != nil {
		return errs.New(errs.Failed, "write the stamp: %w", err)
	}
	fmt.Fprintf(log, "built %s in %s\n", dir, time.Since(started).Round(time.Second))
	return nil
}

// makeDisk copies a directory into a new, sparse image of a file system.
func makeDisk(ctx context.Context, from, image string) error {
	return run(ctx, "mkfs.ext4", "-q", "-O", "^has_journal", "-d", from, image, "3G")
}

func run(ctx context.Context, argv ...string) error {
	if out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput(); err != nil {
		return errs.New(errs.Failed, "%s: %w: %s", argv[0], err, strings.TrimSpace(string(out)))
	}
	return nil
}
