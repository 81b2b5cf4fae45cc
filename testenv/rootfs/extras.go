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

// extras are programs that few hosts need. Each is a layer over the root file system, built when a host first asks for
// it. A host with several stacks them in this order. Every host with any has the first one, so that hosts with and
// without systemd share the others.
var extras = []struct {
	name     string
	packages []string
}{
	{"dbus", []string{"dbus"}},
	{"python", []string{"python3"}}, // with its whole library
	{"php", []string{"php-cli"}},
	{"java", []string{"default-jdk-headless"}}, // with the compiler: `java Program.java` runs a source file
	{"mariadb", []string{"mariadb-server"}},
	{"rsync", []string{"rsync"}},
	{"jq", []string{"jq"}},
	{"zoo", []string{"apache2", "ffmpeg", "memcached", "prometheus", "python3-pika", "rabbitmq-server"}}, // for TestZoo of testenv/e2e/programs
	{"podman", []string{"podman", "crun", "libcriu2", "netavark", "runc"}},
	{"watching", []string{"chromium-headless-shell", "fonts-inter-variable", "prometheus"}}, // for testenv/e2e/watching
}

// Extras lists what Layers can add.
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

// Layers returns the folders that make up the root file system with the extras, the uppermost first, as overlay's
// lowerdir wants them. It builds the missing ones, which takes a few seconds each. The caller keeps the root file
// system from being rebuilt (Use).
func Layers(ctx context.Context, log io.Writer, with ...string) ([]string, error) {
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
	for i, e := range extras {
		if i > 0 && !slices.Contains(with, e.name) {
			continue
		}
		// What apt installs depends on what is there: a layer belongs to those below it.
		recipe = fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, recipe, e.packages)))
		name += e.name + "-"
		dir := filepath.Join(layersDir(bed), name+recipe[:12])
		if err := buildLayer(ctx, log, bed, dir, layers, e.packages); err != nil {
			return nil, err
		}
		layers = slices.Insert(layers, 0, dir)
	}
	return layers, nil
}

func layersDir(bed string) string { return filepath.Join(bed, "layers") }

// buildLayer makes dir, which holds what installing the packages changes in the layers below, unless it is there.
func buildLayer(ctx context.Context, log io.Writer, bed, dir string, below, packages []string) error {
	exists := func() bool { _, err := os.Stat(dir); return err == nil }
	if exists() {
		return nil
	}
	unlock, err := Lock(ctx, log, filepath.Join(bed, "layers.lock"), unix.LOCK_EX)
	if err != nil {
		return err
	}
	defer unlock()
	if exists() { // built by the one we waited for
		return nil
	}
	if err := Install(ctx, log, "mmdebstrap"); err != nil {
		return err
	}
	from, err := mirror(ctx)
	if err != nil {
		return err
	}
	scratch := filepath.Join(layersDir(bed), "building") // one at a time: what a killed build has left goes now
	defer os.RemoveAll(scratch)
	fmt.Fprintf(log, "adding %s to the test hosts' programs, once\n", strings.Join(packages, ", "))
	started := time.Now()
	if err := installOver(ctx, from, scratch, below, packages); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(scratch, "upper"), dir); err != nil {
		return errs.New(errs.Failed, "put the layer in place: %w", err)
	}
	fmt.Fprintf(log, "built %s in %s\n", dir, time.Since(started).Round(time.Second))
	return nil
}

// overlayScript mounts the layers, with an empty one on top and an empty /dev, where nobody else sees it, and runs the
// command.
const overlayScript = `set -e
mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" root
mount -t tmpfs dev root/dev
shift
exec "$@"`

// installOver installs the packages over the layers below; what changes is in scratch/upper.
func installOver(ctx context.Context, mirror, scratch string, below, packages []string) error {
	if err := os.RemoveAll(scratch); err != nil {
		return errs.New(errs.Failed, "remove a build that was killed: %w", err)
	}
	for _, dir := range []string{"upper", "work", "root"} {
		if err := os.MkdirAll(filepath.Join(scratch, dir), 0o755); err != nil {
			return errs.New(errs.Failed, "make a folder to build in: %w", err)
		}
	}
	runtime.LockOSThread() // whose end is what Pdeathsig waits for
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(ctx, "sh", "-c", overlayScript, "sh", strings.Join(below, ":"), "mmdebstrap")
	cmd.Args = append(cmd.Args, installArgs(filepath.Join(scratch, "root"), packages)...)
	cmd.Dir = scratch
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS, Pdeathsig: unix.SIGTERM}
	cmd.Stdin = strings.NewReader(sources(mirror))
	if out, err := cmd.CombinedOutput(); err != nil {
		return errs.New(errs.Failed, "install %s for test hosts: %w: %s", strings.Join(packages, ", "), err, lastLines(string(out), 8)).
			WithNext("see that the mirror of this machine's apt sources holds %s", suite)
	}
	return nil
}
