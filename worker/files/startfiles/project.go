package startfiles

import (
	"os"
	"path"
	"slices"
	"strings"
)

// retired is the suffix that a compose file has on a host where its project may not be started.
const retired = ".moved"

// Project lists the start files of a compose project. Paths in their texts are those of containers, and are not followed.
type Project struct {
	// Definitions may be retired, on either host. They arrive so, unless they replace a file that is not.
	Definitions []string
	Files       []string
	// Mounted keep the numbers of their owners, because those are users of containers.
	Mounted []string
	// Volumes are no start files, but the symbolic links on their way are.
	Volumes []string
}

// addProject is called before any job is added, which may name the same files.
func (s *search) addProject(p Project) {
	for _, at := range p.Volumes {
		resolved := s.add(at)
		s.found.Roots = slices.DeleteFunc(s.found.Roots, func(root string) bool { return root == resolved })
		s.Volumes = append(slices.Clip(s.Volumes), resolved)
	}
	for _, at := range p.Definitions {
		dir := (&search{Host: s.Host}).add(path.Dir(at))
		s.add(s.current(at))
		s.found.definitions = append(s.found.definitions, path.Join(dir, path.Base(at)))
	}
	for i, root := range s.found.Roots {
		if plain := strings.TrimSuffix(root, retired); slices.Contains(s.found.definitions, plain) {
			s.found.Roots[i] = plain
		}
	}
	for _, at := range p.Files {
		s.add(at)
	}
	for _, at := range p.Mounted {
		s.found.mounted = append(s.found.mounted, s.add(at))
	}
}

// current returns where this host has a compose file, or is to get it.
func (h Host) current(at string) string {
	if _, err := os.Lstat(h.Root + at); err != nil && !h.isRemote(path.Dir(at)) {
		return at + retired
	}
	return at
}

// Retired returns the path that a compose file has on a host where its project may not be started.
func Retired(definition string) string { return definition + retired }

// movedTo returns a root of one file with another path.
func (r Root) movedTo(at string) Root {
	r.Path, r.Files = at, slices.Clone(r.Files)
	for i := range r.Files {
		r.Files[i].Path = at
	}
	return r
}

// projectRoot is root for a path that may be a project's.
func (r *reader) projectRoot(at string, paths Paths) Root {
	if slices.Contains(paths.definitions, at) {
		root := r.root(r.current(at), false).movedTo(at)
		root.Retires = true
		return root
	}
	root := r.root(at, false)
	if len(root.Files) == 1 && slices.Contains(paths.mounted, at) {
		root.Files[0].User.Name, root.Files[0].Group.Name = "", ""
	}
	return root
}
