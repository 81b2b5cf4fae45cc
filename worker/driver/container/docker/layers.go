package docker

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/worker/driver/container/manager"
	"drover/worker/driver/container/oci"
)

// Layers implements manager.Images. It unpacks the image, because containerd's store does not expose the directories
// of its layers.
func (d dockerManager) Layers(ctx context.Context, image, spare string) ([]string, error) {
	archive, root, init := filepath.Join(spare, "image.tar"), filepath.Join(spare, "root"), filepath.Join(spare, "init")
	defer os.Remove(archive)
	var disk unix.Statfs_t
	if err := errors.Join(os.MkdirAll(root, 0o700), makeInitLayer(init), unix.Statfs(spare, &disk)); err != nil {
		return nil, err
	}
	has, err := d.imageOrStandIn(ctx, image)
	if err != nil {
		return nil, err
	}
	if err := d.download(ctx, "/images/"+has.ID+"/get", archive); err != nil {
		return nil, err
	}
	const maxNames = 10_000_000
	_, err = oci.Unpack(ctx, oci.Source{Path: archive}, root, oci.Limits{Bytes: int64(disk.Bavail) * disk.Bsize / 2, Names: maxNames})
	return []string{init, root}, err
}

// makeInitLayer makes the mount points that docker puts between an image and a container's writable layer.
func makeInitLayer(dir string) (err error) {
	for _, name := range []string{"dev/pts", "dev/shm", "proc", "sys", "etc"} {
		err = errors.Join(err, os.MkdirAll(filepath.Join(dir, name), 0o755))
	}
	return errors.Join(err, manager.MakeMountPoints(dir, []string{".dockerenv", "dev/console", "etc/hostname", "etc/hosts", "etc/resolv.conf"}))
}
