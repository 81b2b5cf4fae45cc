package vm

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

// qemuSuite has a QEMU that translates a library once for all processes. Debian 12's does so for each address that the
// library is loaded at, which takes most of its time.
const qemuSuite = "trixie"

// fetchQEMU unpacks QEMU and its libraries into a folder.
func fetchQEMU(ctx context.Context, dir string) error {
	return rootfs.ExtractFrom(ctx, qemuSuite, dir, "qemu-system-x86")
}

// qemuCommand returns a command for the QEMU in a folder. QEMU runs with its own C library, which may be newer than this
// machine's.
func qemuCommand(dir string, args ...string) (*exec.Cmd, error) {
	loaders, _ := filepath.Glob(filepath.Join(dir, "usr/lib/*-linux-gnu/ld-linux-*"))
	if len(loaders) != 1 {
		return nil, errs.New(errs.Failed, "QEMU has come with %d dynamic loaders, want one", len(loaders)).WithNext("remove %s", dir)
	}
	libraries, share := filepath.Dir(loaders[0]), filepath.Join(dir, "usr/share")
	cmd := exec.Command(loaders[0], "--library-path", libraries, filepath.Join(dir, "usr/bin/qemu-system-x86_64"),
		"-L", filepath.Join(share, "qemu"), "-L", filepath.Join(share, "seabios"))
	cmd.Args = append(cmd.Args, args...)
	cmd.Env = append(os.Environ(), "QEMU_MODULE_DIR="+filepath.Join(libraries, "qemu"))
	return cmd, nil
}
