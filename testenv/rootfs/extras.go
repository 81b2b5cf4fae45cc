package rootfs

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// extras lists programs that only some test hosts need. Each entry becomes an overlay layer on the root file system,
// built on first use. Layers are stacked in this order. A layer is built again for each stack below it, so those that
// most hosts have come first.
var extras = []extra{
	{name: "dbus"}, {name: "python"}, // the root file system has both
	{name: "podman", packages: []string{"podman", "crun", "libcriu2", "netavark", "runc"}},
	{name: "docker", packages: dockerPackages},
	{name: NewerDocker, packages: dockerPackages, args: newerDockerArgs, check: checkNewerDocker},
	{name: Kube, packages: []string{"containerd", "runc", "containernetworking-plugins", "jq"}},
	{name: "apparmor", packages: []string{"apparmor"}}, // for testenv/vm
	{name: "php", packages: []string{"php-cli"}},
	{name: "java", packages: []string{"default-jdk-headless"}}, // with the compiler: `java Program.java` runs a source file
	{name: "mariadb", packages: []string{"mariadb-server"}},
	{name: "rsync", packages: []string{"rsync"}},
	{name: "cronie", packages: []string{"cronie"}}, // in place of cron
	{name: "jq", packages: []string{"jq"}},
	{name: "zoo", packages: []string{"apache2", "ffmpeg", "memcached", "prometheus", "python3-pika", "rabbitmq-server"}}, // for TestZoo of testenv/e2e/programs
	{name: "projects", packages: []string{"busybox-static", "git", "prometheus", "prometheus-node-exporter"}},            // for testenv/e2e/compose
	{name: "watching", packages: []string{"chromium-headless-shell", "fonts-inter-variable", "prometheus"}},              // for testenv/e2e/watching
	{name: "tools", packages: []string{"tmux", "aardvark-dns", "sssd-proxy", "libnss-sss"}},
	{name: Site, packages: sitePackages},
	{name: "lamp", packages: []string{"apache2", "php-fpm", "php-mysql", "mariadb-server"}},
	{name: "bird", packages: []string{"bird2"}},
	{name: WebServer, packages: webServerPackages},
	{name: FileServer, packages: fileServerPackages},
	{name: "ufw", packages: []string{"ufw"}, args: []string{`--customize-hook=sed -i s/^ENABLED=no/ENABLED=yes/ "$1/etc/ufw/ufw.conf"`}},
	{name: "firewalld", packages: []string{"firewalld"}},
	{name: "ifupdown", packages: []string{"ifupdown"}},
	{name: "network-manager", packages: []string{"network-manager"}},
	{name: StressNG, packages: []string{"stress-ng"}},
	{name: PythonTests, packages: []string{"python3", "libpython3.13-testsuite"}},
	{name: PostgresTests, packages: []string{"postgresql-17", "bzip2"}, args: postgresTestsArgs}, // the server too, so that it is as new as the tests
	{name: OlderSystemd, packages: []string{"libgcrypt20", "libkmod2", "libip4tc2"}, suite: olderSystemdSuite, args: olderSystemdArgs},
	{name: Patches, packages: []string{"apt"}, args: patchesArgs()},
	// This one comes late, so that hosts with and without it share all other layers.
	{name: NewerCRIU, packages: []string{"criu", "libcompel1"}, suite: newerCRIUSuite, args: newerCRIUArgs, check: checkNewerCRIU},
	// These come last, because each leaves apt without a mirror.
	offering(WebServerOffered, webServerPackages),
	offering(FileServerOffered, fileServerPackages),
	offering(Stock, stockPackages),
	{name: Bare, packages: []string{"apt"}, args: bareArgs()},
}

// WithEnv names extras that all hosts get besides their own, separated by spaces.
const WithEnv = "DROVER_WITH"

// extra is the recipe of one layer.
type extra struct {
	name     string
	packages []string

	suite string                      // an apt source besides those of the root file system; may be ""
	args  []string                    // added to mmdebstrap's
	check func(layers []string) error // judges the new layer and those below before it is kept; may be nil
}

// hash identifies the layer. What apt installs depends on the layers below, so it includes their hash.
func (e extra) hash(below string) string {
	recipe := fmt.Append(nil, below, e.packages)
	if e.suite != "" || len(e.args) > 0 {
		recipe = fmt.Append(recipe, e.suite, e.args)
	}
	return fmt.Sprintf("%x", sha256.Sum256(recipe))
}

// Extras returns the names of the extras that Layers accepts.
func Extras() []string {
	var names []string
	for _, e := range extras {
		names = append(names, e.name)
	}
	return names
}

// ValidExtras returns an error if a name is not in Extras.
func ValidExtras(with []string) error {
	for _, name := range with {
		if !slices.Contains(Extras(), name) {
			return errs.New(errs.Invalid, "the test bed has no extra %q", name).WithNext("these are there: %s", strings.Join(Extras(), ", "))
		}
	}
	return nil
}

// Layers returns the directories that make up the root file system with the named extras, uppermost first, as overlay's
// lowerdir expects. It builds missing layers, which takes a few seconds each. The caller must hold the lock from Use,
// so that the root file system is not rebuilt meanwhile.
func Layers(ctx context.Context, log io.Writer, with ...string) ([]string, error) {
	with = slices.Concat(with, strings.Fields(os.Getenv(WithEnv)))
	if err := ValidExtras(with); err != nil {
		return nil, err
	}
	bed, err := Testbed()
	if err != nil {
		return nil, err
	}
	root, err := Dir()
	if err != nil {
		return nil, err
	}
	layers := []string{root}
	if len(with) == 0 {
		return layers, nil
	}
	recipe, name := Recipe(), ""
	for _, e := range extras {
		if len(e.packages) == 0 || !slices.Contains(with, e.name) {
			continue
		}
		recipe = e.hash(recipe)
		name += e.name + "-"
		dir := filepath.Join(layersDir(bed), name+recipe[:12])
		if err := buildLayer(ctx, log, bed, dir, layers, e); err != nil {
			return nil, err
		}
		layers = slices.Insert(layers, 0, dir)
	}
	return layers, nil
}

func layersDir(bed string) string { return filepath.Join(bed, "layers") }

// buildLayer creates dir unless it exists. It holds the changes from installing the packages over the layers below.
func buildLayer(ctx context.Context, log io.Writer, bed, dir string, below []string, e extra) error {
	exists := func() bool { _, err := os.Stat(dir); return err == nil }
	if exists() {
		return nil
	}
	unlock, err := Lock(ctx, log, filepath.Join(bed, "layers.lock"), unix.LOCK_EX)
	if err != nil {
		return err
	}
	defer unlock()
	if exists() { // another process built it while we waited
		return nil
	}
	if err := Install(ctx, log, "mmdebstrap"); err != nil {
		return err
	}
	from, err := mirror(ctx)
	if err != nil {
		return err
	}
	scratch := filepath.Join(layersDir(bed), "building") // a fixed name, so a killed build's leftovers get removed
	defer os.RemoveAll(scratch)
	fmt.Fprintf(log, "adding %s to the test hosts' programs, once\n", strings.Join(e.packages, ", "))
	started := time.Now()
	if err := installOver(ctx, listsOf(bed, from), scratch, below, e); err != nil {
		return err
	}
	upper := filepath.Join(scratch, "upper")
	if e.check != nil {
		if err := e.check(append([]string{upper}, below...)); err != nil {
			return err
		}
	}
	if err := os.Rename(upper, dir); err != nil {
		return errs.New(errs.Failed, "put the layer in place: %w", err)
	}
	fmt.Fprintf(log, "built %s in %s\n", dir, time.Since(started).Round(time.Second))
	return nil
}

// overlayScript mounts the layers with an empty upper layer and an empty /dev, and then runs the command. It runs in a
// private mount namespace.
const overlayScript = `set -e
mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" root
mount -t tmpfs dev root/dev
shift
exec "$@"`

// isolateScripts makes apt start dpkg without the machine's network, name and IPC objects. mmdebstrap keeps the scripts
// of packages from starting services and from writing to /proc and /sys, but not from calling iptables, as ufw's may.
const isolateScripts = `--customize-hook=echo 'Dir::Bin::dpkg "unshare"; DPkg::Options { "--net"; "--uts"; "--ipc"; "dpkg"; };' >>"$MMDEBSTRAP_APT_CONFIG"`

// installOver installs the packages over the layers below, and leaves the changes in scratch/upper.
func installOver(ctx context.Context, lists packageLists, scratch string, below []string, e extra) error {
	if err := os.RemoveAll(scratch); err != nil {
		return errs.New(errs.Failed, "remove a build that was killed: %w", err)
	}
	for _, dir := range []string{"upper", "work", "root"} {
		if err := os.MkdirAll(filepath.Join(scratch, dir), 0o755); err != nil {
			return errs.New(errs.Failed, "make a folder to build in: %w", err)
		}
	}
	runtime.LockOSThread() // Pdeathsig fires when the thread that started the child ends
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(ctx, "sh", "-c", overlayScript, "sh", strings.Join(below, ":"), "mmdebstrap", isolateScripts)
	suites := suite
	if e.suite != "" { // by a hook, because mmdebstrap keeps the sources.list that it finds
		suites += " and " + e.suite
		cmd.Args = append(cmd.Args, "--setup-hook=printf %s "+shellQuote(unstableSource(lists.mirror, e.suite))+` >"$1/etc/apt/sources.list.d/`+e.suite+`.list"`)
	}
	fetch := e.suite != "" || !lists.fresh()
	if !fetch {
		cmd.Args = append(cmd.Args, "--skip=update")
	}
	cmd.Args = append(cmd.Args, installArgs(filepath.Join(scratch, "root"), e.packages, slices.Concat(e.args, lists.args()))...)
	cmd.Dir = scratch
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS, Pdeathsig: unix.SIGTERM}
	cmd.Stdin = strings.NewReader(sources(lists.mirror))
	if out, err := cmd.CombinedOutput(); err != nil {
		return errs.New(errs.Failed, "install %s for test hosts: %w: %s", strings.Join(e.packages, ", "), err, lastLines(string(out), 8)).
			WithNext("see that the mirror of this machine's apt sources holds %s", suites)
	}
	if fetch {
		return lists.markFetched()
	}
	return nil
}
