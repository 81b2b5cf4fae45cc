package snapshot

import (
	"context"
	"os"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/worker/files"
	"drover/worker/points"
)

// decrypt decrypts an encrypted restore point's images into a detached tmpfs, which images then returns and Close
// frees. Files and memory are decrypted as they are read; it checks the seal, so that they are right or fail then. It
// does nothing for a plain checkpoint. A trial leaves the seal out, which would make it look at every file.
func (d *Dir) decrypt(ctx context.Context, secret keyring.Secret, isTrial bool) (err error) {
	defer func() {
		if err != nil {
			err = errs.New(errs.KindOf(err), "open the restore point in %s: %w", d.Path(), err).WithNext("%s", errs.NextOf(err))
		}
	}()
	if d.key, err = points.KeyFor(files.Through(d.File), secret); err != nil {
		return err
	}
	if !isTrial {
		err = points.CheckLayout(ctx, files.Through(d.File), d.key)
	}
	if err != nil || d.key == nil {
		return err
	}
	file, err := unmounted(d.Path())
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(files.Through(file))
	if err != nil {
		file.Close()
		return err
	}
	d.decrypted = &Dir{File: file, root: root}
	return points.Decrypt(d.root, root, d.key)
}

// images returns the directory that has the images and the manifest.
func (d *Dir) images() *Dir {
	if d.decrypted != nil {
		return d.decrypted
	}
	return d
}

// unmounted creates a detached tmpfs that only this process can reach, and returns its root as a file called name.
func unmounted(name string) (dir *os.File, err error) {
	defer func() {
		if err != nil {
			err = errs.New(errs.Failed, "make a file system in memory: %w", err)
		}
	}()
	fs, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fs)
	for option, value := range map[string]string{"mode": "700", "size": "100%"} {
		if err := unix.FsconfigSetString(fs, option, value); err != nil {
			return nil, err
		}
	}
	_ = unix.FsconfigSetFlag(fs, "noswap") // where the kernel can
	if err := unix.FsconfigCreate(fs); err != nil {
		return nil, err
	}
	fd, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_NOSUID|unix.MOUNT_ATTR_NODEV|unix.MOUNT_ATTR_NOEXEC)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}
