package podman

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"drover/internal/durable"
	"drover/worker/internal/container"
	"drover/worker/internal/container/startguard"
)

// BlockStarts implements container.Runner. podman has no option to refuse a start. But each start first removes the
// previous conmon's files, so BlockStarts replaces one of them with a directory that is not empty. The directory survives
// a reboot, and is removed with the container.
func (manager) BlockStarts(c container.Container) error {
	dir := c.BlockPath()
	if !container.IsDir(c.BlockPath()) {
		if err := os.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
	}
	return errors.Join(startguard.ExplainBlock(dir), durable.Sync(c.Bundle))
}

// unblock undoes BlockStarts. podman could not clean up after a container that has ended meanwhile, and does that now.
func (p manager) unblock(ctx context.Context, c container.Container) error {
	if !container.IsDir(c.BlockPath()) {
		return nil
	}
	err := os.RemoveAll(c.BlockPath())
	if err == nil && c.Pid == 0 {
		_ = p.ask(ctx, nil, "container", "cleanup", c.ID) // its next start or its removal does that too
	}
	return err
}
