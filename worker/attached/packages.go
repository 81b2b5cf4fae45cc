package attached

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/files/startfiles"
	"drover/worker/host/packages"
	"drover/worker/records"
)

const packagesCheck = "packages"

// packagesOf returns the versions of the packages with which a tree was started, and the packages that a unit needs besides
// those of its programs. A tree that has moved here live may be older than this host's packages, and must still be able to
// go to a host that awaits its patches.
func packagesOf(r records.Record, v survey, inv workerapi.Inventory) (versions map[string]string, needs []packages.Need) {
	if r.Spec.Traits().OwnRoot {
		return nil, nil
	}
	use := packages.Use{Programs: []string{v.unitFile}}
	for _, p := range inv.Processes {
		program, _ := os.Readlink(proc.Path(p.Host, "exe")) // a process that has ended has none
		use.Programs = append(use.Programs, strings.TrimSuffix(program, " (deleted)"))
	}
	for _, f := range inv.Files {
		if f.Mapped {
			use.Mapped = append(use.Mapped, f.Path)
		}
	}
	use.Named = namedInSettings(slices.Concat(v.Files, r.Spec.Carried()))
	d := packages.ReadDatabase("")
	names, needs := packages.Needed(d, use)
	if v.Unit == "" { // its programs come along, and stay with it
		needs = nil
	}
	if !r.Began.IsZero() && len(r.Packages) > 0 {
		return r.Packages, needs
	}
	for _, n := range needs {
		names = append(names, n.Name)
	}
	return packages.Versions(d, names), needs
}

// namedInSettings returns the paths that the files in those roots name which are in /etc, outside comments. It leaves units
// out, whose programs are checked by themselves.
func namedInSettings(roots []string) (named []string) {
	const maxFiles, maxBytes = 2000, 256 << 10
	count := 0
	read := func(path string, _ fs.DirEntry, _ error) error {
		if count++; count > maxFiles {
			return fs.SkipAll
		}
		var text []byte
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && info.Size() <= maxBytes {
			text, _ = os.ReadFile(path) // what cannot be read names nothing
		}
		for line := range strings.Lines(string(text)) {
			line = strings.TrimSpace(line)
			isComment := strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") || strings.HasPrefix(line, "//")
			if !isComment && (strings.Contains(line, "/usr/") || strings.Contains(line, "/opt/")) {
				named = append(named, startfiles.Named(line)...)
			}
		}
		return nil
	}
	for _, root := range roots {
		if strings.HasPrefix(root, "/etc/") && !startfiles.IsUnitFile(root) {
			_ = filepath.WalkDir(root, read) // read returns no error
		}
	}
	return named
}

// addOlderPackages refuses a host on which the next start would run an earlier version, which may not read the service's
// data, or lack a security patch.
func (f *findings) addOlderPackages(inv workerapi.Inventory) {
	if len(inv.Packages) == 0 {
		return
	}
	for _, p := range packages.Older(packages.ReadDatabase(""), inv.Packages) {
		f.undecided(packagesCheck, "package:"+p.Name, f.prepare(), "the next start here would go back from %s %s to %s", p.Name, p.There, p.Here)
		f.setCode(errs.Unprepared)
	}
}

// addLackingPackages refuses a host that lacks a package which a service needs.
func (f *findings) addLackingPackages(needs []packages.Need) {
	if len(needs) == 0 {
		return
	}
	d := packages.ReadDatabase("")
	for _, n := range needs {
		if d.Packages[n.Name].Installed || isFile(n.Path) || len(d.Packages) == 0 {
			continue
		}
		why := "it uses " + n.Path
		if n.AddsTo != "" {
			why = "it may load this add-on of " + n.AddsTo
		}
		f.undecided(packagesCheck, "package:"+n.Name, f.prepare(), "the service needs the package %s, which is not installed here: %s", n.Name, why)
		f.setCode(errs.Unprepared)
	}
}

// isFile reports whether this host has a package's file, from whichever source. A directory may lack its content, and an
// empty file may only be the place on which drover mounts a module that has come along.
func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Size() > 0
}
