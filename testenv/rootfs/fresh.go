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

const (
	archiveDir = "/" + toolDir + "/archive"
	updatesDir = "/" + toolDir + "/updates"
)

// OfferUpdates is a script that adds the updates of an Installation to the sources of a host's apt.
const OfferUpdates = `echo "deb [trusted=yes] file:` + updatesDir + ` ./" >/etc/apt/sources.list.d/updates.list`

// archiveScript moves what apt has downloaded into a folder, which replaces the mirror.
const archiveScript = `--customize-hook=set -e
mkdir -p "$1` + archiveDir + `"; cd "$1` + archiveDir + `"
mv "$1"/var/cache/apt/archives/*.deb .
` + indexScript + `
echo "deb [trusted=yes] file:` + archiveDir + ` ./" >"$1/etc/apt/sources.list"
chroot "$1" apt-get -q update`

// Installation is a minimal installation of Debian. Test hosts reach no mirror, so its apt has a folder as its source.
type Installation struct {
	Installed   []string
	Installable []string // names or package files; the folder has all that apt needs to install each
	Updated     []string // packages that have a higher version after OfferUpdates
}

// Make installs a release of Debian at dir.
func (in Installation) Make(ctx context.Context, suite, dir string) error {
	const download = `--customize-hook=APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get -qy --download-only --install-recommends install `
	args := []string{"--variant=minbase", "--include=" + strings.Join(in.Installed, ","), "--dpkgopt=force-unsafe-io", "--skip=cleanup/apt"}
	for _, p := range in.Installable {
		args = append(args, download+shellQuote(p))
	}
	if len(in.Updated) > 0 {
		const to = `"$1` + updatesDir + `"`
		repack := fmt.Sprintf(repackScript, strings.Join(in.Updated, " "), to)
		args = append(args, "--customize-hook=set -e; mkdir -p "+to+repack+"\ncd "+to+"\n"+indexScript)
	}
	args = append(args, archiveScript)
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
