package install

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"drover/testenv/built"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/rootfs"
)

var (
	debian = flag.String("debian", "", "build CRIU too, for this release of Debian, such as bookworm; hosts are fresh installations of it")
	arch   = flag.String("arch", runtime.GOARCH, "the architecture of the packages; those of another one can only be inspected")
)

// debianPackages returns the paths of the packages, made from this source: drover's, and with -debian CRIU's.
func debianPackages(t *testing.T) []string {
	t.Helper()
	root, err := rootfs.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	target, pattern, want := "deb", "drover_*_"+*arch+".deb", 1
	if *debian != "" {
		target, pattern, want = "packages", *debian+"-"+*arch+"/*.deb", 2
	}
	dir, err := built.Once(t.Context(), "packages-"+cmp.Or(*debian, "drover")+"-"+*arch, func(dir string) error {
		_, err := runBuild(t.Context(), root, "make", target, "BIN="+dir, "SUITE="+*debian, "ARCH="+*arch)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	found, _ := filepath.Glob(filepath.Join(dir, pattern))
	if len(found) != want {
		t.Fatalf("make %s made the packages %v", target, found)
	}
	return found
}

// runBuild runs a step of a build in a folder of this machine, and returns its output.
func runBuild(ctx context.Context, dir string, argv ...string) (string, error) {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "MAKEFLAGS=", "DPKG_DEB_COMPRESSOR_TYPE=none") // xz would take a minute of CPU
	said, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%q: %w\n%s", argv, err, said)
	}
	return string(said), nil
}

// freshRoot makes an installation of a release of Debian, with systemd and SSH. It has no compiler, CRIU or drover.
func freshRoot(t *testing.T, suite string, in rootfs.Installation) string {
	t.Helper()
	root := filepath.Join(t.TempDir(), "root")
	in.Installed = append(in.Installed, "systemd-sysv", "dbus", "openssh-client", "openssh-server")
	if err := in.Make(t.Context(), suite, root); err != nil {
		t.Fatal(err)
	}
	for _, pattern := range []string{
		"usr/bin/*cc", "usr/bin/*gcc-*", "usr/bin/clang*", "usr/bin/ld", "usr/bin/make", "usr/bin/go", "usr/sbin/criu", "usr/bin/drover",
	} {
		if found, _ := filepath.Glob(filepath.Join(root, pattern)); len(found) > 0 {
			t.Fatalf("a fresh host has %v", found)
		}
	}
	return root
}

// bareHosts makes hostsWithPackages of this source, on the test bed's root file system or with -debian on a fresh one.
func bareHosts(t *testing.T, names ...string) map[string]*host.Host {
	t.Helper()
	return bareHostsWith(t, nil, names...)
}

// bareHostsWith is bareHosts with extras.
func bareHostsWith(t *testing.T, extras []string, names ...string) map[string]*host.Host {
	t.Helper()
	debs, o := debianPackages(t), host.Options{With: extras}
	if *debian != "" {
		o.Root = freshRoot(t, *debian, rootfs.Installation{Installed: []string{"redis-server"}, Installable: append([]string{"criu"}, debs...)})
	}
	return hostsWithPackages(t, "10.0.0.", o, debs, names...)
}

// hostsWithPackages makes hosts with systemd that know each other by name and let root of the first one in, and puts the
// packages into root's home. Their addresses begin with subnet.
func hostsWithPackages(t *testing.T, subnet string, o host.Options, debs []string, names ...string) map[string]*host.Host {
	t.Helper()
	bed, hosts := hosttest.Bed(t), map[string]*host.Host{}
	var known strings.Builder
	for i, name := range names {
		address := fmt.Sprintf("%s%d", subnet, i+1)
		fmt.Fprintf(&known, "%s %s\n", address, name)
		o.Address, o.Systemd = address+"/24", true
		h, err := bed.Host(t.Context(), name, o)
		if err != nil {
			t.Fatal(err)
		}
		for _, deb := range debs {
			if err := h.Install(deb, "/root/"+filepath.Base(deb)); err != nil {
				t.Fatal(err)
			}
		}
		hosts[name] = h
	}
	shell(t, hosts[names[0]], `ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
echo 'StrictHostKeyChecking accept-new' >~/.ssh/config`)
	key, err := os.ReadFile(hosts[names[0]].Path("/root/.ssh/id_ed25519.pub"))
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range hosts {
		shell(t, h, fmt.Sprintf(`echo '127.0.0.1 localhost
%s' >/etc/hosts
mkdir -p -m 700 ~/.ssh
echo '%s' >>~/.ssh/authorized_keys
systemctl start ssh`, known.String(), strings.TrimSpace(string(key))))
	}
	return hosts
}

var shell, try = hosttest.Shell, hosttest.TryShell

// manual returns the commands that docs/operations.md has below a heading.
func manual(t *testing.T, heading string) []string {
	t.Helper()
	return hosttest.Commands(t, "operations.md", heading)
}
