package podman

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"drover/internal/durable"
	"drover/worker/driver/container/manager"
)

// BlockStarts implements manager.Runner. podman has no option to refuse a start. But each start first removes the
// previous conmon's files, so BlockStarts replaces one of them with a directory that is not empty. The directory survives
// a reboot, and is removed with the container.
func (podmanManager) BlockStarts(c manager.Container) error {
	dir := c.BlockPath()
	if !manager.IsDir(c.BlockPath()) {
		if err := os.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
	}
	return errors.Join(manager.ExplainBlock(dir), durable.Sync(c.Bundle))
}

// unblock undoes BlockStarts. podman could not clean up after a container that has ended meanwhile, and does that now.
func (p podmanManager) unblock(ctx context.Context, c manager.Container) error {
	if !manager.IsDir(c.BlockPath()) {
		return nil
	}
	err := os.RemoveAll(c.BlockPath())
	if err == nil && c.Pid == 0 {
		_ = p.ask(ctx, nil, "container", "cleanup", c.ID) // its next start or its removal does that too
	}
	return err
}

// deleteOrphan removes the runtime's record of a container that podman no longer has. podman leaves it when a container
// with --rm ends while its starts are blocked, and the runtime would refuse to restore that id. Without --force the
// runtime does not delete a container that runs.
func deleteOrphan(ctx context.Context, id string) {
	for _, runtime := range []string{"crun", "runc"} {
		if manager.IsDir(filepath.Join("/run", runtime, id)) {
			_ = exec.CommandContext(ctx, runtime, "delete", id).Run() // if it stays, a restore says so
		}
	}
}
