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

// Patches names the extra that holds newer Debian packages of libraries and services, without installing them.
const Patches = "patches"

const patchesDir = toolDir + "/" + Patches

var (
	// patchedLibraries come from Debian's next release, for two patch days.
	patchedLibraries = [][]string{{"libc6", "zlib1g"}, {"libpcre2-8-0", "liblzf1"}}
	// patchedServices are made by repackScript. The next release has other major versions, which no patch day installs.
	patchedServices = []string{"nginx", "nginx-common", "nginx-light", "redis-server", "redis-tools", "postgresql-17", "postgresql-client-17"}
)

// Patched lists the packages of which the extra has newer versions, for two patch days. The first has CRIU too.
var Patched = [][]string{slices.Concat(patchedLibraries[0], patchedServices), patchedLibraries[1]}

// repackScript makes updates of Debian's packages: the same scripts and units under a higher version, with servers whose
// files differ. It takes the packages' names and the folder for the result.
const repackScript = `
mkdir "$1/tmp/repack"; cd "$1/tmp/repack"
APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get -q download %s
for deb in *.deb; do
	dpkg-deb --raw-extract "$deb" tree
	version=$(dpkg-deb --field "$deb" Version)
	sed -i "s/^Version: .*/&+patch1/; s/(= $version)/(= $version+patch1)/g" tree/DEBIAN/control
	rm -f tree/DEBIAN/md5sums
	for server in tree/usr/sbin/nginx tree/usr/bin/redis-check-rdb tree/usr/lib/postgresql/*/bin/postgres; do
		test ! -f "$server" || echo patched >>"$server"
	done
	dpkg-deb -Zzstd -z1 --build tree %s
	rm -r tree
done
cd /; rm -r "$1/tmp/repack"`

// patchesArgs download each day's packages, and those that they need, into a folder of its own.
func patchesArgs() []string {
	script := `--customize-hook=set -e`
	for day, packages := range patchedLibraries {
		dir := fmt.Sprintf(`"$1/%s/%d"`, patchesDir, day)
		script += fmt.Sprintf(`
mkdir -p %s/partial
APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get -qy --download-only --no-remove -o Dir::Cache::Archives=%[1]s -t %s install %s`,
			dir, criuSuite, strings.Join(packages, " "))
	}
	return []string{script + fmt.Sprintf(repackScript, strings.Join(patchedServices, " "), `"$1/`+patchesDir+`/0"`)}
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
			return nil, errs.New(errs.NotFound, "%s has no newer %s than %s", criuSuite, name, suite).WithNext("name another library in rootfs.patchedLibraries")
		}
	}
	if day > 0 {
		return debs, nil
	}
	criu, err := NewerCRIUPackages(ctx, log)
	return append(debs, criu...), err
}
