package install

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"drover/testenv/built"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/rootfs"
)

// debianPackage returns the path of the package, made from this source.
func debianPackage(t *testing.T) string {
	t.Helper()
	root, err := rootfs.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	dir, err := built.Once(t.Context(), "package", func(dir string) error {
		os.RemoveAll(dir) // with the package of an earlier commit
		cmd := exec.CommandContext(t.Context(), "make", "-C", root, "deb", "BIN="+dir)
		cmd.Env = append(os.Environ(), "DPKG_DEB_COMPRESSOR_TYPE=none") // xz would take a minute of CPU
		if said, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("make deb: %w\n%s", err, said)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	found, _ := filepath.Glob(filepath.Join(dir, "drover_*.deb"))
	if len(found) != 1 {
		t.Fatalf("make deb made the packages %v", found)
	}
	return found[0]
}

// bareHosts makes hosts with systemd that know each other by name and let root of the first one in, and puts the package
// into root's home.
func bareHosts(t *testing.T, names ...string) map[string]*host.Host {
	t.Helper()
	return bareHostsWith(t, nil, names...)
}

// bareHostsWith is bareHosts with extras.
func bareHostsWith(t *testing.T, extras []string, names ...string) map[string]*host.Host {
	t.Helper()
	pkg := debianPackage(t)
	bed, hosts := hosttest.Bed(t), map[string]*host.Host{}
	var known strings.Builder
	for i, name := range names {
		address := fmt.Sprintf("10.0.0.%d", i+1)
		fmt.Fprintf(&known, "%s %s\n", address, name)
		h, err := bed.Host(t.Context(), name, host.Options{Address: address + "/24", Systemd: true, With: extras})
		if err != nil {
			t.Fatal(err)
		}
		if err := h.Install(pkg, "/root/"+filepath.Base(pkg)); err != nil {
			t.Fatal(err)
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
