package packages

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// sumOfA is the MD5 sum of "a".
const sumOfA = "0cc175b9c0f1b6a831c399e269772661"

func write(t *testing.T, path, text string, modified time.Time) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(path, modified, modified); err != nil {
		t.Fatal(err)
	}
}

var dpkgInstalled = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func hostWithWeb(t *testing.T) (root string) {
	t.Helper()
	root = t.TempDir()
	for name, text := range map[string]string{
		"status": "Package: web\nStatus: hold ok installed\nVersion: 1:2.0\nDepends: libc6 (>= 2), a | b, perl:any\n" +
			"Conffiles:\n /etc/web.conf " + sumOfA + "\n /etc/old.conf " + sumOfA + " obsolete\nDescription: serves\n two words\n\n" +
			"Package: gone\nStatus: deinstall ok config-files\n",
		"info/web.list":    "/.\n/etc/web.conf\n/bin/web\n",
		"info/web.md5sums": sumOfA + "  bin/web\n",
		"info/gone.list":   "/etc/gone.conf\n",
		"diversions":       "/bin/web\n/bin/web.real\n:\n",
	} {
		write(t, filepath.Join(root, adminDir, name), text, dpkgInstalled)
	}
	return root
}

func TestTheStatusHasVersionsHoldsAndDependencies(t *testing.T) {
	d := ReadDatabase(hostWithWeb(t))
	web := d.Packages["web"]
	if len(d.Packages) != 1 || web.Version != "1:2.0" || !web.Held || !web.Installed || len(web.Conffiles) != 1 ||
		!slices.Equal(web.Depends, []string{"libc6", "perl"}) {
		t.Errorf("the packages are %+v", d.Packages)
	}
}

func TestAFileIsShippedUntilItsContentChanges(t *testing.T) {
	root := hostWithWeb(t)
	files := ReadDatabase(root).Files()
	built, later := dpkgInstalled.Add(-time.Hour), dpkgInstalled.Add(time.Hour)
	for _, c := range []struct {
		path, text string
		modified   time.Time
		want       bool
	}{
		{"/etc/web.conf", "a", later, true},
		{"/etc/web.conf", "b", built, false},
		{"/usr/bin/web", "a", built, true},
		{"/usr/bin/web", "a", later, true},
		{"/usr/bin/web", "b", later, false},
		{"/usr/bin/web.real", "a", built, true},
		{"/etc/gone.conf", "a", built, false},
	} {
		write(t, root+c.path, c.text, c.modified)
		var st unix.Stat_t
		if err := unix.Lstat(root+c.path, &st); err != nil {
			t.Fatal(err)
		}
		if got := files.IsShipped(c.path, &st); got != c.want {
			t.Errorf("%s with %q, written at %s, is shipped: %t", c.path, c.text, c.modified, got)
		}
	}
}

func TestAFileOfAPackagesScriptIsKnownByItsTime(t *testing.T) {
	root, ended := hostWithWeb(t), dpkgInstalled.Add(2*time.Minute)
	if err := os.Chtimes(root+adminDir+"/status", ended, ended); err != nil {
		t.Fatal(err)
	}
	files := ReadDatabase(root).Files()
	for after, want := range map[time.Duration]bool{-time.Second: false, 0: true, time.Minute: true, 3 * time.Minute: false} {
		if got := files.WasInstalling(dpkgInstalled.Add(after).UnixNano()); got != want {
			t.Errorf("%s after the unpacking: %t", after, got)
		}
	}
}
