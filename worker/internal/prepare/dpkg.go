package prepare

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	workerapi "drover/worker/api"
)

const dpkgDir = "/var/lib/dpkg"

// database is what dpkg knows (deb-status(5)). A host without dpkg has no packages.
type database struct {
	dir      string
	packages map[string]debPackage // without those that were removed
}

type debPackage struct {
	version   string
	installed bool     // else its installation has not ended
	depends   []string // without those that have alternatives
}

func readDatabase(dir string) database {
	d := database{dir, map[string]debPackage{}}
	journal, _ := filepath.Glob(filepath.Join(dir, "updates", "[0-9]*")) // of a dpkg that runs, or was killed
	for _, file := range append([]string{filepath.Join(dir, "status")}, journal...) {
		text, _ := os.ReadFile(file)
		for stanza := range strings.SplitSeq(string(text), "\n\n") {
			d.addStanza(stanza)
		}
	}
	return d
}

func (d database) addStanza(stanza string) {
	var name, state string
	var p debPackage
	for line := range strings.SplitSeq(stanza, "\n") {
		switch key, value, _ := strings.Cut(line, ": "); key {
		case "Package":
			name = value
		case "Version":
			p.version = value
		case "Status":
			state = value[strings.LastIndex(value, " ")+1:]
		case "Depends", "Pre-Depends":
			for other := range strings.SplitSeq(value, ", ") {
				if !strings.Contains(other, "|") {
					p.depends = append(p.depends, other[:strings.IndexAny(other+" ", " :")])
				}
			}
		}
	}
	if p.installed = state == "installed"; name != "" && state != "not-installed" && state != "config-files" {
		d.packages[name] = p
	}
}

// merged returns the path that a file of /bin, /sbin or /lib really has.
func merged(path string) string {
	if top, _, has := strings.Cut(strings.TrimPrefix(path, "/"), "/"); has && slices.Contains([]string{"bin", "sbin", "lib", "lib32", "lib64"}, top) {
		return "/usr" + path
	}
	return path
}

// owners returns the package of each file.
func (d database) owners() map[string]string {
	all := map[string]string{}
	lists, _ := filepath.Glob(filepath.Join(d.dir, "info", "*.list"))
	for _, list := range lists {
		name, _, _ := strings.Cut(strings.TrimSuffix(filepath.Base(list), ".list"), ":")
		if _, has := d.packages[name]; !has {
			continue
		}
		text, _ := os.ReadFile(list) // it may just have been removed
		for path := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n") {
			all[path], all[merged(path)] = name, name
		}
	}
	return all
}

// topmost returns the packages that none of the others depends on. apt chooses the rest, whose names may differ on
// another release. needed has a file of each.
func (d database) topmost(needed map[string]string) (all []workerapi.NeededPackage) {
	left := maps.Clone(needed)
	for _, name := range slices.Sorted(maps.Keys(needed)) {
		if _, has := left[name]; !has {
			continue
		}
		reached := []string{name}
		for i := 0; i < len(reached); i++ {
			reached = appendNew(reached, d.packages[reached[i]].depends...)
		}
		for _, other := range reached[1:] {
			delete(left, other)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(left)) {
		all = append(all, workerapi.NeededPackage{Name: name, For: left[name]})
	}
	return all
}

// lacks reports whether this host needs a package.
func (d database) lacks(p workerapi.NeededPackage) bool {
	if has, known := d.packages[p.Name]; known {
		return !has.installed
	}
	return !exists(p.For) || len(d.packages) > 0 && below(p.For, "/etc") // a removed package leaves its files there
}

// exists is false for the empty file on which drover mounts a program that has come with a workload.
func exists(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && (info.Mode() != 0 || info.Size() > 0)
}
