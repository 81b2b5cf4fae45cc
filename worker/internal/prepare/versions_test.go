package prepare

import (
	"cmp"
	"os"
	"slices"
	"testing"
)

func TestVersionsAreOrderedAsByDpkg(t *testing.T) {
	ascending := []string{
		"0.9", "1.0~~", "1.0~rc1", "1.0", "1.0-1~bpo1", "1.0-1", "1.0-1+deb13u2", "1.0-1+deb13u10", "1.0-2", "1.0a", "1.0+git", "1.0.1",
		"1.2-rc-1", "1.10", "99999999999999999999", "1:0.1", "10:0",
	}
	for i, a := range ascending {
		for j, b := range ascending {
			if got := compareVersions(a, b); got != cmp.Compare(i, j) {
				t.Errorf("%s against %s: %d", a, b, got)
			}
		}
	}
	if compareVersions("0:1.00-0", "1.0") != 0 {
		t.Error("zeros count")
	}
}

func TestOnlyAnInstalledEarlierVersionIsOlder(t *testing.T) {
	dir := t.TempDir()
	status := ""
	for name, state := range map[string]string{"ledger": "installed", "newer": "installed", "same": "installed", "removed": "config-files"} {
		status += "Package: " + name + "\nStatus: install ok " + state + "\nVersion: 1.5\n\n"
	}
	if err := os.WriteFile(dir+"/status", []byte(status), 0o600); err != nil {
		t.Fatal(err)
	}
	got := readDatabase(dir).older(map[string]string{"ledger": "2.0", "newer": "1.0", "same": "1.5", "removed": "2.0", "absent": "2.0"})
	if !slices.Equal(got, []OlderPackage{{Name: "ledger", Here: "1.5", There: "2.0"}}) {
		t.Errorf("%+v", got)
	}
}
