package rootfs

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

const s3Package = "minio-server=2025.01.20.14.49.07"

// S3Server returns the path of MinIO's server, a static program. It installs it from conda-forge on first use, because
// Debian has no small S3 server.
func S3Server(ctx context.Context, log io.Writer) (string, error) {
	bed, err := Testbed()
	if err != nil {
		return "", err
	}
	unlock, err := Lock(ctx, log, filepath.Join(bed, "s3.lock"), unix.LOCK_EX)
	if err != nil {
		return "", err
	}
	defer unlock()
	program, scratch := filepath.Join(bed, "minio"), filepath.Join(bed, "minio.building")
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	os.RemoveAll(scratch)
	defer os.RemoveAll(scratch)
	out, err := exec.CommandContext(ctx, "micromamba", "create", "-q", "-y", "-p", scratch, "--override-channels", "-c", "conda-forge", s3Package).CombinedOutput()
	if err != nil {
		return "", errs.New(errs.Failed, "install an S3 server for test hosts: %w: %s", err, lastLines(string(out), 8)).
			WithNext("install micromamba, or put MinIO's server at %s", program)
	}
	return program, os.Rename(filepath.Join(scratch, "bin", "minio"), program)
}
