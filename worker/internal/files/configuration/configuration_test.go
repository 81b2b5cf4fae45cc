package configuration

import (
	"crypto/md5" //nolint:gosec // as in dpkg's records
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// hostWith has a version of the package "web", and then runs a script in its /etc/web.
func hostWith(t *testing.T, version, script string) Host {
	t.Helper()
	root := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `mkdir -p etc/web etc/webmin etc/default var/lib/dpkg/info
		echo /lib/systemd/system/web.service > var/lib/dpkg/info/web-common.list
		printf `+version+` | tee etc/web/main > etc/default/w; echo $PWD > etc/webmin/other
		cd etc/web; ln -s default enabled; `+script)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	status := fmt.Sprintf("Package: web-common\nConffiles:\n /etc/web/main %[1]x\n /etc/default/w %[1]x\nDescription: x\n /etc/web/prose y\n", md5.Sum([]byte(version))) //nolint:gosec // as above
	if err := os.WriteFile(root+"/var/lib/dpkg/status", []byte(status), 0o600); err != nil {
		t.Fatal(err)
	}
	return Host{Root: root, Moves: func(path string) bool { return path == "/etc/web/volume" }}
}

func TestChangesAreToldFromUpgrades(t *testing.T) {
	for _, c := range []struct {
		name, source, version, target, changed string
		upgraded                               int
		defaults                               bool
	}{
		{name: "equal", version: "1", source: "echo a > site", target: "echo a > site"},
		{name: "an upgrade", version: "2", upgraded: 2},
		{name: "backups and volumes", version: "1", source: "touch main.bak main~ volume", target: "touch main.dpkg-dist"},
		{name: "the default site", version: "1", source: "rm enabled; touch site", changed: "/etc/web/enabled (only on b) /etc/web/site (only on a)", defaults: true},
		{name: "an edit and an upgrade", version: "2", source: "echo a > main", changed: "/etc/web/main", upgraded: 1, defaults: true},
		{name: "a removal", version: "1", source: "rm main", changed: "/etc/web/main (only on b)", defaults: true},
		{name: "edits on both", version: "1", source: "echo a > main", target: "echo b > main", changed: "/etc/web/main"},
		{name: "an edit on the target", version: "1", target: "echo b > ../default/w", changed: "/etc/default/w"},
	} {
		source, err := hostWith(t, "1", c.source).Find(t.Context(), Program{Names: []string{"web.service"}, Unit: []string{"/usr/lib/systemd/system/web.service"}})
		if err != nil || !source.Packaged {
			t.Fatalf("%s: %+v, %v", c.name, source, err)
		}
		target, err := hostWith(t, c.version, c.target).Read(t.Context(), source)
		if err != nil {
			t.Fatal(err)
		}
		changed, upgraded := Compare(source.Files, target.Files)
		var said []string
		for _, d := range changed {
			said = append(said, d.Describe("a", "b"))
		}
		if strings.Join(said, " ") != c.changed || len(upgraded) != c.upgraded || OnlyOnSource(changed) != c.defaults {
			t.Errorf("%s: changed %q, %d upgraded, defaults %t", c.name, said, len(upgraded), OnlyOnSource(changed))
		}
	}
}
