package worker

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"drover/worker/api"
)

// packages lists the installed packages, each with its version on a line.
func (r *commandRunner) packages() string {
	var text strings.Builder
	for line := range strings.Lines(r.askDpkg("${db:Status-Status} ${binary:Package} ${Version}\n")) {
		if state, rest, _ := strings.Cut(line, " "); state != "config-files" && state != "not-installed" {
			text.WriteString(rest)
		}
	}
	return text.String()
}

// hasHalfInstalled reports whether dpkg was interrupted: a package is only unpacked, say, or waits for its triggers.
func (r *commandRunner) hasHalfInstalled() bool {
	return slices.ContainsFunc(strings.Fields(r.askDpkg("${db:Status-Status}\n")), func(state string) bool {
		return state != "installed" && state != "config-files" && state != "not-installed"
	})
}

// askDpkg prints each package in a format of dpkg-query(1). A host without dpkg has none.
func (r *commandRunner) askDpkg(format string) string {
	all, _ := exec.Command("dpkg-query", "--admindir", cmp.Or(r.Dpkg, "/var/lib/dpkg"), "--show", "--showformat", format).Output()
	return string(all)
}

// patched lists the packages that a finished command has changed: first has as many lines as fit into
// api.CommandState.Patched, and all is the total number. The list is computed once and saved, so that later upgrades do
// not count.
func (r *commandRunner) patched(dir string) (first string, all int) {
	text, err := os.ReadFile(filepath.Join(dir, changeFile))
	if err != nil {
		before, _ := os.ReadFile(filepath.Join(dir, beforeFile)) // an earlier release has kept none
		text = []byte(changes(string(before), r.packages()))
		_ = os.WriteFile(filepath.Join(dir, changeFile), text, 0o600) // else it compares again
	}
	fits := true
	for line := range strings.Lines(string(text)) {
		all++
		fits = fits && len(first)+len(line) <= api.MaxCommandOutput
		if fits {
			first += line
		}
	}
	return first, all
}

// changes compares two results of packages. An empty one is unknown, and has no changes.
func changes(before, after string) string {
	if before == "" || after == "" {
		return ""
	}
	versions := map[string][2]string{}
	for i, list := range []string{before, after} {
		for line := range strings.Lines(list) {
			name, version, _ := strings.Cut(strings.TrimSpace(line), " ")
			name, _, _ = strings.Cut(name, ":") // its architecture
			both := versions[name]
			both[i] = version
			versions[name] = both
		}
	}
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		if v := versions[name]; v[0] != v[1] {
			fmt.Fprintln(&text, name, cmp.Or(v[0], "-"), cmp.Or(v[1], "-"))
		}
	}
	return text.String()
}
