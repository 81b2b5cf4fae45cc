package packages

import (
	"maps"
	"slices"

	"drover/worker/host/mounts"
)

// Use has the paths that a service is known to use.
type Use struct {
	Programs []string // and its unit
	Mapped   []string // by its processes
	Named    []string // in its settings
}

// Need is a package that a service needs besides those of its programs.
type Need struct {
	Name string `json:"name"`
	// Path is what the service maps or names of it. AddsTo is set instead if it extends that package of the service.
	Path   string `json:"path,omitempty"`
	AddsTo string `json:"adds_to,omitempty"`
}

// Needed returns the packages of a service's programs, and the others that it needs:
//
//   - those of the modules that it has loaded, but not of plain libraries, which come with the programs' packages;
//   - those with a path in /usr or /opt that its settings name, such as a web application's;
//   - add-ons, which it may load at any time: packages that somebody has installed, that depend on one of its packages, and
//     that have no command of their own.
func Needed(d Database, u Use) (programs []string, others []Need) {
	u.Named = slices.DeleteFunc(slices.Clone(u.Named), func(path string) bool {
		return !isBelow(path, "/usr", "/opt") || isBelow(path, "/usr/share/doc")
	})
	owners := d.OwnersOf(slices.Concat(u.Programs, u.Mapped, u.Named))
	for _, path := range u.Programs {
		programs = append(programs, owners[path]...)
	}
	programs = slices.Compact(slices.Sorted(slices.Values(programs)))

	needs, extensible := map[string]Need{}, slices.Clone(programs)
	isCommon := func(name string) bool { return d.Packages[name].IsBase || IsIdentity(name) }
	for _, path := range slices.Concat(u.Mapped, u.Named) {
		if slices.ContainsFunc(owners[path], isCommon) {
			continue
		}
		for _, name := range owners[path] {
			if _, has := needs[name]; has || d.Packages[name].Section == "libs" {
				continue
			}
			needs[name] = Need{Name: name, Path: path}
			if slices.Contains(u.Mapped, path) {
				extensible = append(extensible, name)
			}
		}
	}
	for _, n := range addOns(d, extensible) {
		if _, has := needs[n.Name]; !has {
			needs[n.Name] = n
		}
	}
	for _, name := range slices.Sorted(maps.Keys(needs)) {
		if !slices.Contains(programs, name) {
			others = append(others, needs[name])
		}
	}
	return programs, others
}

func isBelow(path string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return mounts.Below(dir, path) })
}

// addOns returns the add-ons of some packages. Of a package that only depends on others, it considers those.
func addOns(d Database, extensible []string) (all []Need) {
	automatic, providers := d.Automatic(), d.Providers()
	var candidates []string
	for _, name := range slices.Sorted(maps.Keys(d.Packages)) {
		if !automatic[name] {
			candidates = append(candidates, name)
		}
	}
	for i := 0; i < len(candidates); i++ {
		name := candidates[i]
		p := d.Packages[name]
		if !p.Installed || p.IsBase || slices.Contains([]string{"doc", "debug", "devel", "libdevel", "libs"}, p.Section) {
			continue
		}
		extended := extends(d, providers, name, extensible)
		if extended == "" || IsIdentity(name) {
			continue
		}
		switch hasFiles, hasCommand := contentOf(d.PathsOf(name)); {
		case hasCommand:
		case hasFiles:
			all = append(all, Need{Name: name, AddsTo: extended})
		default:
			for _, other := range p.Depends {
				if !slices.Contains(candidates, other) {
					candidates = append(candidates, other)
				}
			}
		}
	}
	return all
}

// extends returns the one of extensible on which a package depends, or "". The way there may lead through others of its
// section, as from python3-redis by python3 to python3.13.
func extends(d Database, providers map[string][]string, name string, extensible []string) string {
	section := d.Packages[name].Section
	reached := []string{name}
	for i := 0; i < len(reached); i++ {
		for _, wanted := range d.Packages[reached[i]].Depends {
			for _, other := range providers[wanted] {
				if slices.Contains(extensible, other) {
					return other
				}
				if d.Packages[other].Section == section && !slices.Contains(reached, other) {
					reached = append(reached, other)
				}
			}
		}
	}
	return ""
}

// contentOf reports whether a package has more than its documentation, and whether it has a command or a service.
func contentOf(paths []string) (hasFiles, hasCommand bool) {
	parents := []string{"/.", "/usr", "/usr/share"}
	for _, path := range paths {
		hasCommand = hasCommand || isBelow(path, "/usr/bin", "/usr/sbin", "/usr/lib/systemd/system")
		hasFiles = hasFiles || !slices.Contains(parents, path) && !isBelow(path, "/usr/share/doc", "/usr/share/lintian")
	}
	return hasFiles, hasCommand
}
