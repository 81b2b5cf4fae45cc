package volumes

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/host/mounts"
)

// LinkClues say which paths a service may use.
type LinkClues struct {
	Root  string   // prefix of the usual places; "" except in tests
	Paths []string // that its command, environment, unit or settings name
	// Names are those of the service and its programs. A program's path may be compiled in, so directories with such a name
	// in the usual places are searched, and so are Dirs. Without names, nothing is searched.
	Names []string
	Dirs  []string
}

// usualPlaces have the directories of programs.
var usualPlaces = []string{"/", "/opt", "/run", "/srv", "/usr/local", "/var", "/var/cache", "/var/lib", "/var/log", "/var/spool", "/var/www"}

// Limits of the search in one directory.
const maxDepth, maxEntries = 3, 2000

// linkSearch is the state of one FindLinks.
type linkSearch struct {
	volumes []place
	found   []workerapi.VolumeLink
}

// place is a volume with its path without links.
type place struct {
	workload.Volume
	real string
}

// FindLinks returns the paths that lead into volumes because of links on this host, sorted.
func FindLinks(all []workload.Volume, c LinkClues) []workerapi.VolumeLink {
	var s linkSearch
	for _, v := range all {
		if !v.Shared {
			s.volumes = append(s.volumes, place{v, osfile.Follow(v.Host)})
		}
	}
	if len(s.volumes) == 0 {
		return nil
	}
	for _, path := range slices.Compact(slices.Sorted(slices.Values(c.Paths))) {
		s.addUsed(path)
	}
	for _, dir := range c.Dirs {
		s.walk(dir)
	}
	if len(c.Names) > 0 {
		for _, dir := range usualPlaces {
			s.searchPlace(filepath.Join(c.Root, dir), c.Names)
		}
		for _, v := range s.volumes {
			s.searchVolume(v.real)
		}
	}
	slices.SortFunc(s.found, func(a, b workerapi.VolumeLink) int { return strings.Compare(a.Path, b.Path) })
	return s.found
}

// searchPlace adds the links in one of the usualPlaces, and those in its directories that have one of the names.
func (s *linkSearch) searchPlace(dir string, names []string) {
	entries, _ := os.ReadDir(dir) // a host need not have it
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if slices.Contains(names, e.Name()) {
			s.walk(path)
		} else if e.Type() == fs.ModeSymlink {
			s.addInto(path)
		}
	}
}

// searchVolume adds the paths that the links in a volume name, such as PostgreSQL's pg_wal and pg_tblspc/N. Those links
// move as they are, but may reach another volume through a link of the host. The search is breadth first, because the
// first directory may have more names than are read.
func (s *linkSearch) searchVolume(top string) {
	left := maxEntries
	for dirs := []string{top}; len(dirs) > 0 && left > 0; dirs = dirs[1:] {
		for _, e := range firstEntries(dirs[0]) {
			left--
			path := filepath.Join(dirs[0], e.Name())
			if e.IsDir() && !Own(e.Name()) {
				dirs = append(dirs, path)
			}
			if e.Type() != fs.ModeSymlink {
				continue
			}
			to, _ := os.Readlink(path) // it may have been removed
			if !filepath.IsAbs(to) {
				to = filepath.Join(dirs[0], to)
			}
			if !mounts.Below(top, to) {
				s.addUsed(to)
			}
		}
	}
}

// firstEntries returns some of a directory's entries, so that one large directory does not end a search.
func firstEntries(dir string) []fs.DirEntry {
	const most = 200
	d, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil
	}
	defer d.Close()
	entries, _ := d.ReadDir(most) // what cannot be read has no links
	return entries
}

// walk adds the links in a directory of the service, outside its volumes.
func (s *linkSearch) walk(top string) {
	s.addUsed(top)
	left := maxEntries
	_ = fs.WalkDir(os.DirFS(top), ".", func(name string, d fs.DirEntry, _ error) error { // what cannot be read has no links
		path := filepath.Join(top, name)
		left--
		switch {
		case left < 0:
			return fs.SkipAll
		case d == nil: // top is missing
		case d.Type() == fs.ModeSymlink:
			s.addUsed(path)
		case d.IsDir():
			if _, inVolume := s.inVolume(path); inVolume || strings.Count(name, "/")+1 >= maxDepth || strings.Contains(name, ".drover-") {
				return fs.SkipDir
			}
		}
		return nil
	})
}

// addUsed adds a path that the service uses: the part of it that leads into a volume, or else the paths of the volumes
// below it.
func (s *linkSearch) addUsed(path string) {
	if !filepath.IsAbs(path) {
		return
	}
	path = filepath.Clean(path)
	for old, now := range map[string]string{"/var/run": "/run", "/var/lock": "/run/lock"} { // every host has these links
		if mounts.Below(old, path) {
			path = now + strings.TrimPrefix(path, old)
		}
	}
	if isKernels(path) {
		return
	}
	part := "/"
	for name := range strings.SplitSeq(path, "/") {
		part = filepath.Join(part, name)
		if s.addInto(part) {
			return
		}
	}
	real := osfile.Follow(path)
	for _, v := range s.volumes {
		if real != path && real != "/" && mounts.Below(real, v.real) {
			s.addInto(path + strings.TrimPrefix(v.real, real))
		}
	}
}

// addInto reports whether a path leads into a volume, and adds it unless it does so on every host.
func (s *linkSearch) addInto(path string) bool {
	to, leadsIn := s.inVolume(path)
	if !leadsIn {
		return false
	}
	isOwn := slices.ContainsFunc(s.volumes, func(v place) bool { return mounts.Below(v.Host, path) || mounts.Below(v.Inside, path) })
	_, isInVolume := s.inVolume(filepath.Dir(path))
	isKnown := slices.ContainsFunc(s.found, func(l workerapi.VolumeLink) bool { return l.Path == path })
	if !isOwn && !isInVolume && !isKnown && MayReplace(linkSpot(path)) == nil && !strings.Contains(path, ".drover-") {
		content, _ := os.Readlink(path) // the link may be a directory above it
		s.found = append(s.found, workerapi.VolumeLink{Path: path, To: to, Text: content})
	}
	return true
}

// inVolume returns where a path leads, by the host path of a volume.
func (s *linkSearch) inVolume(path string) (string, bool) {
	real := osfile.Follow(path)
	for _, v := range s.volumes {
		if mounts.Below(v.real, real) {
			return v.Host + strings.TrimPrefix(real, v.real), true
		}
	}
	return "", false
}

func isKernels(path string) bool {
	return mounts.Below("/proc", path) || mounts.Below("/sys", path) || mounts.Below("/dev", path)
}
