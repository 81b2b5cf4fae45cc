package rootfs

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"drover/internal/errs"
)

// Patches names the extra that holds newer Debian packages of libraries, without installing them.
const Patches = "patches"

const patchesDir = toolDir + "/" + Patches

// Patched lists the libraries of which the extra has newer packages, for two patch days. The first has CRIU too.
var Patched = [][]string{{"libc6", "zlib1g"}, {"libpcre2-8-0", "liblzf1"}}

// patchesArgs download each day's packages, and those that they need, into a folder of its own.
func patchesArgs() []string {
	script := `--customize-hook=set -e`
	for day, packages := range Patched {
		dir := fmt.Sprintf(`"$1/%s/%d"`, patchesDir, day)
		script += fmt.Sprintf(`
mkdir -p %s/partial
APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get -qy --download-only --no-remove -o Dir::Cache::Archives=%[1]s -t %s install %s`,
			dir, criuSuite, strings.Join(packages, " "))
	}
	return []string{script}
}

// PatchPackages returns the Debian packages of a patch day, an index of Patched. The caller must hold the lock from Use.
func PatchPackages(ctx context.Context, log io.Writer, day int) ([]string, error) {
	layers, err := Layers(ctx, log, Patches)
	if err != nil {
		return nil, err
	}
	debs, _ := filepath.Glob(filepath.Join(layers[0], patchesDir, fmt.Sprint(day), "*.deb"))
	for _, name := range Patched[day] {
		if !slices.ContainsFunc(debs, func(deb string) bool { return strings.HasPrefix(filepath.Base(deb), name+"_") }) {
			return nil, errs.New(errs.NotFound, "%s has no newer %s than %s", criuSuite, name, suite).WithNext("name another library in rootfs.Patched")
		}
	}
	if day > 0 {
		return debs, nil
	}
	criu, err := NewerCRIUPackages(ctx, log)
	return append(debs, criu...), err
}
