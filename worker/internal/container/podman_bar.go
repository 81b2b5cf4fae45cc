package container

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"drover/internal/durable"
)

// podman has no option to refuse a start. But each start first removes the previous conmon's files, and fails if it
// cannot (removeConmonFiles in libpod/container_internal.go). So Bar replaces one of these files, which nobody opens by
// name, with a non-empty directory. That survives a reboot, and is removed with the container.
const barName = "winsz"

// BlockStarts implements Manager.
func (podman) BlockStarts(c Container) error {
	dir := filepath.Join(c.Bundle, barName)
	if !isDir(c.barPath()) {
		if err := os.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
	}
	return errors.Join(writeNote(dir, "README", barText), durable.Sync(c.Bundle))
}

// unbar undoes Bar. podman could not clean up after a container that has ended meanwhile, and does that now.
func (p podman) unbar(ctx context.Context, c Container) error {
	if !isDir(c.barPath()) {
		return nil
	}
	err := os.RemoveAll(filepath.Join(c.Bundle, barName))
	if err == nil && c.Pid == 0 {
		_ = p.ask(ctx, nil, "container", "cleanup", c.ID) // its next start or its removal does that too
	}
	return err
}
