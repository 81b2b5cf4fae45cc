package rootfs

import (
	"crypto/sha256"
	_ "embed"
	"fmt"
	"slices"
	"strings"
)

const (
	suite     = "trixie"
	criuSuite = "forky"
	// toolDir holds, inside the root file system, what only the test bed needs.
	toolDir = "usr/local/lib/drover-testbed"
)

//go:embed files/shim.c
var shimSource []byte

//go:embed files/criu.sh
var criuWrapper []byte

//go:embed files/preferences
var preferences []byte

// packages are the parts of a standard installation that act on services, what drover needs (criu and what it calls),
// and the real programs that tests move.
var packages = []string{
	"systemd-sysv", "dbus", "libpam-systemd", "libnss-systemd", "cron", "logrotate", "linux-sysctl-defaults", "python3",
	"criu", "iproute2", "nftables", "iptables", "procps", "netcat-openbsd", "iputils-ping", "iputils-arping",
	"redis-server", "nginx-light", "postgresql", "nodejs", "openssh-client", "openssh-server", "zstd",
}

// leftOut excludes documentation, and the compiler that postgres needs only for its optional JIT (160 MB).
var leftOut = []string{
	"/usr/share/doc/*", "/usr/share/man/*", "/usr/share/info/*", "/usr/share/locale/*",
	"/usr/lib/*/libLLVM*", "/usr/lib/*/libz3*", "/usr/lib/postgresql/*/lib/llvmjit*", "/usr/lib/postgresql/*/lib/bitcode/*",
}

// Recipe returns a hash of everything that determines the root file system's content. It excludes the mirror and the
// date: packages of one suite count as equal.
func Recipe() string {
	h := sha256.New()
	fmt.Fprintln(h, suite, criuSuite, packages, leftOut)
	for _, file := range [][]byte{shimSource, criuWrapper, preferences} {
		fmt.Fprintln(h, len(file))
		h.Write(file)
	}
	return fmt.Sprintf("%x\n", h.Sum(nil))
}

// bootstrapArgs are mmdebstrap's arguments to build at dir; the apt sources come on standard input, apt's preferences
// from a file.
func bootstrapArgs(dir, preferencesFile string) []string {
	args := []string{"--quiet", "--mode=root", "--include=" + strings.Join(packages, ","), "--dpkgopt=force-unsafe-io"}
	for _, pattern := range leftOut {
		args = append(args, "--dpkgopt=path-exclude="+pattern)
	}
	return append(args, "--variant=minbase",
		"--setup-hook=mkdir -p \"$1/etc/apt/preferences.d\"",
		"--setup-hook=cp "+shellQuote(preferencesFile)+" \"$1/etc/apt/preferences.d/criu\"",
		suite, dir, "-")
}

// installArgs are mmdebstrap's arguments to install more packages in the root file system at dir. The hooks in more run
// after the installation. apt installs them, because mmdebstrap would unpack each package twice.
func installArgs(dir string, packages, more []string) []string {
	const install = `--customize-hook=APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get -qy -o Dpkg::Use-Pty=false -o DPkg::Chroot-Directory="$1" install `
	return slices.Concat([]string{"--quiet", "--mode=root", install + strings.Join(packages, " ")}, more,
		[]string{"--variant=custom", "--skip=check/empty", suite, dir, "-"})
}

// sources returns the apt sources for a mirror.
func sources(mirror string) string {
	return fmt.Sprintf("deb %s %s main\n", mirror, suite) + unstableSource(mirror, criuSuite)
}

// unstableSource returns the apt source for a suite that Debian has not released. A mirror's Release file for it may
// have expired. That does not affect its packages, whose signatures are still checked.
func unstableSource(mirror, suite string) string {
	return fmt.Sprintf("deb [check-valid-until=no] %s %s main\n", mirror, suite)
}

func shellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
