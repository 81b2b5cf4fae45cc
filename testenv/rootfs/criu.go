package rootfs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"drover/internal/errs"
)

// NewerCRIU names the extra that replaces the root file system's CRIU with version 4.3.
const NewerCRIU = "criu-" + newerCRIUVersion

const (
	newerCRIUVersion = "4.3"
	// newerCRIUSuite has that version until it reaches criuSuite.
	newerCRIUSuite = "experimental"
	// newerCRIUDebs is where the layer keeps the packages that it was made from.
	newerCRIUDebs = toolDir + "/" + NewerCRIU
)

// newerCRIUVersions matches Debian's numbers for that version, such as 4.3-1~exp2 and 4.3.1-1. apt reads it too.
var newerCRIUVersions = regexp.MustCompile(`^` + regexp.QuoteMeta(newerCRIUVersion) + `[-.+~]`)

// newerCRIUArgs are mmdebstrap's additional arguments for the layer. The pin names a version and no suite, so it holds
// wherever Debian has that version. Its file sorts before the root file system's own, because apt takes the first pin
// that matches.
var newerCRIUArgs = []string{
	`--setup-hook=printf '%s\n' 'Package: criu libcompel1' 'Pin: version /` + newerCRIUVersions.String() + `/' 'Pin-Priority: 995' >"$1/etc/apt/preferences.d/00-criu"`,
	`--customize-hook=mkdir "$1/` + newerCRIUDebs + `" && find "$1/var/cache/apt/archives" -name '*.deb' -exec cp -t "$1/` + newerCRIUDebs + `" {} +`,
}

// NewerCRIUPackages returns the Debian packages that upgrade a host to the CRIU of NewerCRIU. There are none if the root
// file system has that version itself. The caller must hold the lock from Use.
func NewerCRIUPackages(ctx context.Context, log io.Writer) ([]string, error) {
	layers, err := Layers(ctx, log, NewerCRIU)
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(layers[0], newerCRIUDebs)
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, errs.New(errs.Failed, "list the packages of CRIU %s: %w", newerCRIUVersion, err)
	}
	var debs []string
	for _, f := range files {
		debs = append(debs, filepath.Join(dir, f.Name()))
	}
	return debs, nil
}

// checkNewerCRIU returns an error unless the layers, uppermost first, have the version that NewerCRIU promises. apt
// does not fail if no version matches a pin: it keeps the one that is installed.
func checkNewerCRIU(layers []string) error {
	version, err := installedVersion(layers, "criu")
	if err != nil {
		return err
	}
	if !newerCRIUVersions.MatchString(version) {
		return errs.New(errs.NotFound, "the extra %s got CRIU %s instead of %s", NewerCRIU, version, newerCRIUVersion).
			WithNext("see that the mirror of this machine's apt sources holds criu %s in %s or %s", newerCRIUVersion, newerCRIUSuite, criuSuite)
	}
	return nil
}

// installedVersion returns a package's version according to the uppermost layer that has dpkg's database.
func installedVersion(layers []string, name string) (string, error) {
	for _, layer := range layers {
		status, err := os.ReadFile(filepath.Join(layer, "var/lib/dpkg/status"))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return "", errs.New(errs.Failed, "read the test hosts' packages: %w", err)
		}
		for entry := range strings.SplitSeq(string(status), "\n\n") {
			if _, rest, ok := strings.Cut(entry, "\nVersion: "); ok && strings.HasPrefix(entry, fmt.Sprintf("Package: %s\n", name)) {
				version, _, _ := strings.Cut(rest, "\n")
				return version, nil
			}
		}
		break
	}
	return "", errs.New(errs.NotFound, "the test hosts have no package %s", name)
}
