package inventory

import (
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Path is an absolute path without symbolic links. In JSON it is quoted if it is not UTF-8.
type Path string

// MarshalText implements encoding.TextMarshaler.
func (p Path) MarshalText() ([]byte, error) {
	if utf8.ValidString(string(p)) {
		return []byte(p), nil
	}
	return []byte(strconv.Quote(string(p))), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *Path) UnmarshalText(text []byte) (err error) {
	plain := string(text)
	if strings.HasPrefix(plain, `"`) {
		plain, err = strconv.Unquote(plain)
	}
	*p = Path(plain)
	return err
}

// Paths is a set of paths, each of which stands for all below it. The zero value is empty.
type Paths struct {
	has   map[string]bool
	above map[string]bool
}

// PathsOf returns the set of some absolute paths.
func PathsOf[P ~string](all ...P) (s Paths) {
	for _, p := range all {
		s.Add(string(p))
	}
	return s
}

// Add adds a path.
func (s *Paths) Add(file string) {
	if !path.IsAbs(file) {
		return
	}
	if s.has == nil {
		s.has, s.above = map[string]bool{}, map[string]bool{}
	}
	file = path.Clean(file)
	s.has[file] = true
	for file != "/" && !s.above[parentOf(file)] {
		file = parentOf(file)
		s.above[file] = true
	}
}

// parentOf is path.Dir for a clean absolute path.
func parentOf(file string) string { return file[:max(1, strings.LastIndexByte(file, '/'))] }

// Has reports whether exactly this path was added.
func (s Paths) Has(file string) bool { return s.has[file] }

// Covering returns the longest path of the set that a file is or lies below, or "".
func (s Paths) Covering(file string) string {
	for len(s.has) > 0 {
		if s.has[file] {
			return file
		}
		if file == "/" {
			break
		}
		file = parentOf(file)
	}
	return ""
}

// Covers reports whether a file is one of the paths, or lies below one.
func (s Paths) Covers(file string) bool { return s.Covering(file) != "" }

// IsAbove reports whether one of the paths lies below a directory.
func (s Paths) IsAbove(dir string) bool { return s.above[dir] }

// Meets reports whether a path is covered by the set, or lies above one of its paths.
func (s Paths) Meets(file string) bool { return s.IsAbove(file) || s.Covers(file) }

// All returns the paths in order.
func (s Paths) All() []Path { return s.Below("/") }

// Below returns the paths below a directory, in order.
func (s Paths) Below(dir string) (all []Path) {
	if !s.above[dir] {
		return nil
	}
	prefix := strings.TrimSuffix(dir, "/") + "/"
	for file := range s.has {
		if strings.HasPrefix(file, prefix) {
			all = append(all, Path(file))
		}
	}
	slices.Sort(all)
	return all
}

// With returns a new set that also has the paths of others.
func (s Paths) With(others ...Paths) (all Paths) {
	for _, one := range append(others, s) {
		for file := range one.has {
			all.Add(file)
		}
	}
	return all
}
