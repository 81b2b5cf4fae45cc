package packages

import (
	"cmp"
	"testing"
)

func TestVersionsAreOrderedAsByDpkg(t *testing.T) {
	ascending := []string{
		"0.9", "1.0~~", "1.0~rc1", "1.0", "1.0-1~bpo1", "1.0-1", "1.0-1+deb13u2", "1.0-1+deb13u10", "1.0-2", "1.0a", "1.0+git", "1.0.1",
		"1.2-rc-1", "1.10", "99999999999999999999", "1:0.1", "10:0",
	}
	for i, a := range ascending {
		for j, b := range ascending {
			if got := CompareVersions(a, b); got != cmp.Compare(i, j) {
				t.Errorf("%s against %s: %d", a, b, got)
			}
		}
	}
	if CompareVersions("0:1.00-0", "1.0") != 0 {
		t.Error("zeros count")
	}
}
