package rootfs

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Dockerd29 returns the path of a static dockerd 29, for hosts with NewerDocker. Neither Debian nor conda-forge has one, so
// it is built from its Go module on first use.
func Dockerd29(ctx context.Context, log io.Writer) (string, error) {
	const module, version, release = "github.com/moby/moby/v2", "v2.0.0-beta.18", "29.6.0"
	bed, err := Testbed()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(bed, "docker-"+release)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", errs.New(errs.Failed, "make a folder for dockerd: %w", err)
	}
	unlock, err := Lock(ctx, log, dir+".lock", unix.LOCK_EX)
	if err != nil {
		return "", err
	}
	defer unlock()
	kept := filepath.Join(dir, "built")
	if _, err := os.Stat(kept); err == nil {
		return kept, nil
	}
	fmt.Fprintf(log, "building dockerd %s, once\n", release)
	cmd := exec.CommandContext(ctx, "go", "install", "-ldflags", "-s -w -X "+module+"/dockerversion.Version="+release, module+"/cmd/dockerd@"+version)
	cmd.Env = append(os.Environ(), "GOBIN="+dir, "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", errs.New(errs.Failed, "build dockerd %s: %w: %s", release, err, lastLines(string(out), 8)).
			WithNext("see that go can download %s@%s, or put a dockerd at %s", module, version, kept)
	}
	return kept, os.Rename(filepath.Join(dir, "dockerd"), kept)
}
