package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"drover/testenv/rootfs"
)

// Build builds drover from the source tree that contains the working directory, and returns the program's path. Call
// cleanup once the hosts have their copies.
func Build(ctx context.Context) (program string, cleanup func(), err error) {
	root, err := rootfs.ModuleRoot()
	if err != nil {
		return "", nil, err
	}
	dir, err := os.MkdirTemp("", "drover-build-")
	if err != nil {
		return "", nil, err
	}
	program = filepath.Join(dir, "drover")
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-o", program, "./cmd/drover")
	cmd.Dir, cmd.Env = root, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		os.RemoveAll(dir)
		return "", nil, fmt.Errorf("build drover: %w\n%s", err, out)
	}
	return program, func() { os.RemoveAll(dir) }, nil
}
