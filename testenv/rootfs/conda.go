package rootfs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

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

// Kubernetes returns a directory with the programs of Kubernetes, etcd, coredns and helm. It installs them from conda-forge
// on first use.
func Kubernetes(ctx context.Context, log io.Writer) (string, error) {
	const version = "1.34.3"
	return fromConda(ctx, log, "kubernetes-"+version+"-dns-helm", "bin", "kubernetes-server="+version, "kubernetes-node="+version,
		"kubernetes-client="+version, "etcd", "coredns=1.8.4", "kubernetes-helm=4.2.0")
}

// fromConda returns the path that a part of an environment with those packages has in the test bed, under a name.
func fromConda(ctx context.Context, log io.Writer, name, part string, packages ...string) (string, error) {
	bed, err := Testbed()
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(bed, 0o755); err != nil {
		return "", errs.New(errs.Failed, "make the test bed's folder: %w", err)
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
	scratch, started := kept+".building", time.Now()
	defer os.RemoveAll(scratch)
	if err := errors.Join(os.RemoveAll(scratch), os.Mkdir(scratch, 0o755)); err != nil {
		return "", errs.New(errs.Failed, "make a folder to install %s in: %w", name, err)
	}
	fmt.Fprintf(log, "downloading %s from conda-forge, once\n", strings.Join(packages, ", "))
	prefix := filepath.Join(scratch, "environment")
	args := append([]string{"create", "-q", "-y", "-p", prefix, "--override-channels", "-c", "conda-forge"}, packages...)
	if out, err := micromamba(ctx, scratch, args...).CombinedOutput(); errors.Is(err, exec.ErrNotFound) {
		return "", errs.New(errs.NotFound, "install %s for test hosts: it comes from conda-forge, and micromamba is not in PATH", name).
			WithNext("install micromamba, or put the %s of %v at %s", part, packages, kept)
	} else if err != nil {
		return "", errs.New(errs.Failed, "install %s for test hosts: micromamba: %w: %s", name, err, lastLines(string(out), 8)).
			WithNext("see that micromamba reaches conda-forge, or put the %s of %v at %s", part, packages, kept)
	}
	if err := os.Rename(filepath.Join(prefix, part), kept); err != nil {
		return "", errs.New(errs.Failed, "put %s in place: %w", name, err)
	}
	fmt.Fprintf(log, "installed %s in %s\n", kept, time.Since(started).Round(time.Second))
	return kept, nil
}

// micromamba returns a command that keeps its downloads and its list of environments in dir. It still reads the user's
// configuration, which may name a mirror.
func micromamba(ctx context.Context, dir string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "micromamba", args...)
	for variable, name := range map[string]string{"CONDARC": ".condarc", "MAMBARC": ".mambarc"} {
		file := filepath.Join(os.Getenv("HOME"), name)
		if _, err := os.Stat(file); err == nil { // it refuses the name of a missing file
			cmd.Env = append(cmd.Env, variable+"="+file)
		}
	}
	cmd.Env = slices.Concat(cmd.Env, os.Environ(), []string{ // of two values, the later one counts
		"HOME=" + dir, "XDG_CACHE_HOME=" + dir, "MAMBA_ROOT_PREFIX=" + filepath.Join(dir, "root"), "CONDA_PKGS_DIRS=" + filepath.Join(dir, "packages"),
	})
	return cmd
}
