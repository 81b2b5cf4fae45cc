package supervisor

import (
	"path/filepath"
	"slices"
	"strings"
)

// helperState has a file for each link that the script of a Debian package has made (deb-systemd-helper(1)).
const helperState = "/var/lib/systemd/deb-systemd-helper-enabled"

// presets lists the beginnings of the names of the units that the installation of systemd or drover enables.
var presets = []string{"systemd-", "getty@tty1.", "remote-", "machines.target", "reboot.target", "drover"}

// EnabledByHand returns the sorted names of the units that a boot starts because somebody has enabled them, and not their
// package. On a host without Debian's records, a unit counts as its package's if its file is in /usr/lib.
func EnabledByHand() (names []string) {
	hasRecords := exists(helperState)
	for _, kind := range []string{"wants", "requires", "upholds"} {
		links, _ := filepath.Glob(filepath.Join(units, "*."+kind, "*")) // the pattern is valid
		for _, link := range links {
			name := filepath.Base(link)
			file, err := filepath.EvalSymlinks(link)
			isPreset := slices.ContainsFunc(presets, func(preset string) bool { return strings.HasPrefix(name, preset) })
			isPackages := exists(helperState+strings.TrimPrefix(link, units)) || !hasRecords && strings.HasPrefix(file, "/usr/lib/")
			if err == nil && !isPreset && !isPackages {
				names = append(names, name)
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}
