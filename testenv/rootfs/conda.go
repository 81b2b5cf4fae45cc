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

// S3Server returns the path of MinIO's server, a static program. It installs it from conda-forge on first use, because
// Debian has no small S3 server.
func S3Server(ctx context.Context, log io.Writer) (string, error) {
	return fromConda(ctx, log, "minio", "bin/minio", "minio-server=2025.01.20.14.49.07")
}

// Kube names the extra that has what a node of Kubernetes needs besides the programs of Kubernetes.
const Kube = "kube"

// Kubernetes returns a directory with etcd and the programs of Kubernetes. It installs them from conda-forge on first use.
func Kubernetes(ctx context.Context, log io.Writer) (string, error) {
	const version = "1.34.3"
	return fromConda(ctx, log, "kubernetes-"+version, "bin", "kubernetes-server="+version, "kubernetes-node="+version, "kubernetes-client="+version, "etcd")
}

// fromConda returns the path that a part of an environment with those packages has in the test bed, under a name.
func fromConda(ctx context.Context, log io.Writer, name, part string, packages ...string) (string, error) {
	bed, err := Testbed()
	if err != nil {
		return "", err
	}
	kept := filepath.Join(bed, name)
	unlock, err := Lock(ctx, log, kept+".lock", unix.LOCK_EX)
	if err != nil {
		return "", err
	}
	defer unlock()
	if _, err := os.Stat(kept); err == nil {
		return kept, nil
	}
	scratch := kept + ".building"
	os.RemoveAll(scratch)
	defer os.RemoveAll(scratch)
	args := append([]string{"create", "-q", "-y", "-p", scratch, "--override-channels", "-c", "conda-forge"}, packages...)
	if out, err := exec.CommandContext(ctx, "micromamba", args...).CombinedOutput(); err != nil {
		return "", errs.New(errs.Failed, "install %s for test hosts: %w: %s", name, err, lastLines(string(out), 8)).
			WithNext("install micromamba, or put the %s of %v at %s", part, packages, kept)
	}
	return kept, os.Rename(filepath.Join(scratch, part), kept)
}
