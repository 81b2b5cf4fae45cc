package packages

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Traits say what kind of package one is, and which others it uses.
type Traits struct {
	Section string
	IsBase  bool // every installation has it
	// Chooses has the names in the dependencies that have alternatives.
	Chooses, Recommends, Provides []string
}

// note takes a field of the package's stanza.
func (t *Traits) note(key, value string) {
	switch key {
	case "Section":
		t.Section = value[strings.LastIndex(value, "/")+1:]
	case "Priority", "Essential":
		t.IsBase = t.IsBase || value == "required" || value == "yes"
	case "Depends", "Pre-Depends":
		for relation := range strings.SplitSeq(value, ",") {
			if strings.Contains(relation, "|") {
				t.Chooses = append(t.Chooses, namesIn(relation)...)
			}
		}
	case "Recommends":
		t.Recommends = namesIn(value)
	case "Provides":
		t.Provides = namesIn(value)
	}
}

// namesIn returns the packages in a list of relations, without versions and architectures.
func namesIn(relations string) (names []string) {
	for _, one := range strings.FieldsFunc(relations, func(r rune) bool { return r == ',' || r == '|' }) {
		one = strings.TrimSpace(one)
		names = append(names, one[:strings.IndexAny(one+" ", " :(")])
	}
	return names
}

// Providers returns the installed packages that each name stands for: the one of that name, or else those that provide it.
func (d Database) Providers() map[string][]string {
	all := map[string][]string{}
	for name, p := range d.Packages {
		all[name] = []string{name}
		for _, virtual := range p.Provides {
			if _, isReal := d.Packages[virtual]; !isReal {
				all[virtual] = append(all[virtual], name)
			}
		}
	}
	return all
}

// Automatic returns the packages that apt has installed only for the sake of others.
func (d Database) Automatic() map[string]bool {
	all := map[string]bool{}
	text, _ := os.ReadFile(d.root + "/var/lib/apt/extended_states") // without it, all are manual
	for stanza := range strings.SplitSeq(string(text), "\n\n") {
		first, rest, _ := strings.Cut(strings.TrimSpace(stanza), "\n")
		if strings.Contains(rest, "Auto-Installed: 1") {
			all[strings.TrimPrefix(first, "Package: ")] = true
		}
	}
	return all
}

// PathsOf returns the files and directories of a package, as Merged has them.
func (d Database) PathsOf(name string) (paths []string) {
	base := d.root + adminDir + "/info/" + name
	lists, _ := filepath.Glob(base + ":*.list")
	for _, list := range append(lists, base+".list") {
		text, _ := os.ReadFile(list) // a package has only one of these
		for line := range strings.Lines(string(text)) {
			paths = append(paths, Merged(strings.TrimSuffix(line, "\n")))
		}
	}
	return paths
}

// OwnersOf returns all packages that have each of the paths. Only a directory has several.
func (d Database) OwnersOf(paths []string) map[string][]string {
	all := map[string][]string{}
	for _, path := range paths {
		all[path] = nil
	}
	if len(paths) == 0 {
		return all
	}
	lists, _ := filepath.Glob(d.root + adminDir + "/info/*.list")
	for _, list := range lists {
		name, _, _ := strings.Cut(strings.TrimSuffix(filepath.Base(list), ".list"), ":")
		if _, has := d.Packages[name]; !has {
			continue
		}
		text, _ := os.ReadFile(list) // it may just have been removed
		for line := range strings.Lines(string(text)) {
			path := strings.TrimSuffix(line, "\n")
			if !strings.HasPrefix(path, "/usr/") {
				path = Merged(path)
			}
			if owners, isWanted := all[path]; isWanted && !slices.Contains(owners, name) {
				all[path] = append(owners, name)
			}
		}
	}
	return all
}
