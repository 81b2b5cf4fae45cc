package configuration

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
)

// The formats are those of deb-status(5) and dpkg(1). A host without dpkg has no packages.

// conffile is a file of a package that its users may change.
type conffile struct{ pkg, sum string }

// conffiles returns those of all packages, by their paths.
func (h Host) conffiles() map[string]conffile {
	status, _ := os.ReadFile(h.Root + "/var/lib/dpkg/status")
	all, pkg, listing := map[string]conffile{}, "", false
	for line := range strings.Lines(string(status)) {
		if name, ok := strings.CutPrefix(line, "Package: "); ok {
			pkg = strings.TrimSpace(name)
		}
		if line[0] != ' ' {
			listing = strings.HasPrefix(line, "Conffiles:")
		} else if listing {
			if fields := strings.Fields(line); len(fields) == 2 { // a third says that it is obsolete
				all[fields[0]] = conffile{pkg, fields[1]}
			}
		}
	}
	return all
}

// ownerOf returns the package that has installed a service among these files, or "".
func (h Host) ownerOf(files []string) string {
	for _, file := range files {
		file = strings.TrimPrefix(file, "/usr") // a package may name it either way
		if !strings.HasPrefix(file, "/lib/") || filepath.Ext(file) != ".service" {
			continue
		}
		lists, _ := filepath.Glob(h.Root + "/var/lib/dpkg/info/*.list")
		for _, list := range lists {
			if paths, _ := os.ReadFile(list); bytes.Contains(paths, []byte(file+"\n")) {
				name, _, _ := strings.Cut(strings.TrimSuffix(filepath.Base(list), ".list"), ":")
				return name
			}
		}
	}
	return ""
}
