package install

import (
	"cmp"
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
		cmd := exec.CommandContext(t.Context(), "make", "-C", root, target, "BIN="+dir, "SUITE="+*debian, "ARCH="+*arch)
		cmd.Env = append(os.Environ(), "DPKG_DEB_COMPRESSOR_TYPE=none") // xz would take a minute of CPU
		if said, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("make %s: %w\n%s", target, err, said)
		}
		return nil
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

// freshRoot returns a minimal installation of the release that -debian names, with what the manual's examples run. It
// has neither a compiler nor CRIU. Without the flag it returns "", which stands for the test bed's root file system.
func freshRoot(t *testing.T, debs []string) string {
	t.Helper()
	if *debian == "" {
		return ""
	}
	root := filepath.Join(t.TempDir(), "root")
	programs := []string{"systemd-sysv", "dbus", "openssh-client", "openssh-server", "redis-server"}
	if err := rootfs.Fresh(t.Context(), *debian, root, programs, append([]string{"criu"}, debs...)); err != nil {
		t.Fatal(err)
	}
	for _, pattern := range []string{"usr/bin/*cc", "usr/bin/*gcc-*", "usr/bin/clang*", "usr/bin/ld", "usr/bin/make", "usr/bin/go", "usr/sbin/criu"} {
		if found, _ := filepath.Glob(filepath.Join(root, pattern)); len(found) > 0 {
			t.Fatalf("a fresh host has %v", found)
		}
	}
	return root
}

// bareHosts makes hosts with systemd that know each other by name and let root of the first one in, and puts the packages
// into root's home.
func bareHosts(t *testing.T, names ...string) map[string]*host.Host {
	t.Helper()
	return bareHostsWith(t, nil, names...)
}

// bareHostsWith is bareHosts with extras.
func bareHostsWith(t *testing.T, extras []string, names ...string) map[string]*host.Host {
	t.Helper()
	debs := debianPackages(t)
	root := freshRoot(t, debs)
	bed, hosts := hosttest.Bed(t), map[string]*host.Host{}
	var known strings.Builder
	for i, name := range names {
		address := fmt.Sprintf("10.0.0.%d", i+1)
		fmt.Fprintf(&known, "%s %s\n", address, name)
		h, err := bed.Host(t.Context(), name, host.Options{Address: address + "/24", Systemd: true, With: extras, Root: root})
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
