package rootfs

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"

	"drover/internal/errs"
)

// Fresh makes a minimal installation of a release of Debian at dir, with the packages in installed. Test hosts reach no
// mirror, so apt keeps its lists, and its cache has what it needs to install each of installable: a name or a package file.
func Fresh(ctx context.Context, suite, dir string, installed, installable []string) error {
	const download = `--customize-hook=APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get -qy --download-only --install-recommends install `
	args := []string{"--variant=minbase", "--include=" + strings.Join(installed, ","), "--dpkgopt=force-unsafe-io", "--skip=cleanup/apt"}
	for _, p := range installable {
		args = append(args, download+shellQuote(p))
	}
	if err := bootstrapSuite(ctx, suite, dir, args...); err != nil {
		return err
	}
	return addTools(ctx, dir)
}

// Unpack unpacks the package file deb, an absolute path, into dir, with all that it depends on in a release of Debian. It
// fails if apt cannot resolve that. It runs nothing of them, so arch can be any of Debian's architectures.
func Unpack(ctx context.Context, suite, arch, dir, deb string) error {
	deb, err := filepath.EvalSymlinks(deb) // as mmdebstrap does
	if err != nil {
		return errs.New(errs.NotFound, "unpack a package: %w", err)
	}
	inside := fmt.Sprintf(`--setup-hook=install -D %s "$1"%[1]s`, shellQuote(deb)) // where mmdebstrap looks for it
	return bootstrapSuite(ctx, suite, dir, "--variant=extract", "--architectures="+arch, "--include="+deb, inside)
}

// bootstrapSuite runs mmdebstrap with a release of Debian as its only source.
func bootstrapSuite(ctx context.Context, suite, dir string, args ...string) error {
	if err := Install(ctx, io.Discard, "mmdebstrap"); err != nil {
		return err
	}
	from, err := mirror(ctx)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "mmdebstrap", append(args, "--mode=root", suite, dir, "-")...)
	cmd.Stdin = strings.NewReader(fmt.Sprintf("deb %s %s main\n", from, suite))
	if out, err := cmd.CombinedOutput(); err != nil {
		return errs.New(errs.Failed, "mmdebstrap %s: %w: %s", suite, err, lastLines(string(out), 20))
	}
	return nil
}
