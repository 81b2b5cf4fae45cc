package startfiles

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/worker/host/packages"
)

// Change replaces one of this host's files. Either may be absent.
type Change struct {
	From File `json:"from"`
	To   File `json:"to"`
}

// Difference is what would make one root on this host equal to another host's.
type Difference struct {
	Root    Root
	Changes []Change // sorted by path, but directories are removed last, from the innermost on
	// Obstacle says why the changes cannot be made, or is "".
	Obstacle string
}

// Compare returns the roots in which this host differs. Other versions of a package's unchanged files do not count.
func (h Host) Compare(roots []Root) (all []Difference) {
	r := h.reader()
	for _, want := range roots {
		r.files, r.bytes = maxFiles, maxBytes
		d := Difference{Root: want, Obstacle: want.Stays}
		if want.Retires {
			want = want.movedTo(h.current(want.Path))
		}
		have := r.root(want.Path, want.Summed)
		d.Changes = changes(have.Files, want.Files)
		d.Changes = slices.DeleteFunc(d.Changes, func(c Change) bool { return c.To.Path != want.Path && Within(h.Volumes, c.To.Path) })
		if len(d.Changes) > 0 {
			d.Obstacle = cmp.Or(d.Obstacle, h.obstacle(d), have.Stays)
			all = append(all, d)
		}
	}
	return all
}

func changes(have, want []File) (all []Change) {
	byPath := map[string]Change{}
	for _, f := range have {
		byPath[f.Path] = Change{From: f, To: File{Path: f.Path, Shipped: true}} // the other host's package may lack it
	}
	for _, f := range want {
		c, has := byPath[f.Path]
		if c.To = f; !has {
			c.From = File{Path: f.Path, Shipped: true}
		}
		byPath[f.Path] = c
	}
	var emptied []Change
	for _, at := range slices.Sorted(maps.Keys(byPath)) {
		switch c := byPath[at]; {
		case c.From.Equal(c.To), c.From.Shipped && c.To.Shipped:
		case c.To.Exists() || !c.From.Mode.IsDir():
			all = append(all, c)
		case ApplicationDir(at) != "" && at != have[0].Path: // it may be a lock; elsewhere it may be a package's
			emptied = append(emptied, c)
		}
	}
	slices.Reverse(emptied)
	return append(all, emptied...)
}

func (h Host) obstacle(d Difference) string {
	dir, err := h.open(path.Dir(d.Root.Path), unix.O_PATH|unix.O_DIRECTORY)
	if err == nil {
		dir.Close()
	}
	switch {
	case errors.Is(err, unix.ELOOP), errors.Is(err, unix.ENOTDIR):
		return "its parent is no plain directory here"
	case IsUnitFile(d.Root.Path) && string(d.Changes[0].From.Content) == os.DevNull:
		return "the unit is masked here"
	case Within(h.Volumes, d.Root.Path):
		return "it is in a volume of another service here"
	case slices.ContainsFunc(d.Changes, func(c Change) bool {
		return c.From.Mode != 0 && c.To.Exists() && c.From.Mode.IsDir() != c.To.Mode.IsDir()
	}):
		return "one host has a directory there, and the other a file"
	}
	return ""
}

// Paths returns the paths of the files that differ.
func (d Difference) Paths() (paths []string) {
	for _, c := range d.Changes {
		if !c.To.Mode.IsDir() || c.From.Exists() || len(d.Changes) == 1 {
			paths = append(paths, c.To.Path)
		}
	}
	return paths
}

// UndoesEdit reports whether a change replaces what somebody has written here after the other host's version was.
func (h Host) UndoesEdit(c Change) bool {
	return c.From.Exists() && !c.From.Mode.IsDir() && !c.From.Shipped && c.From.Modified.After(c.To.Modified) &&
		!(strings.HasPrefix(c.From.Path, "/etc/") && packages.ReadDatabase(h.Root).Files().WasInstalling(c.From.Modified.UnixNano()))
}

// Missing returns those of the paths at which this host has nothing.
func (h Host) Missing(paths []string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(at string) bool { _, err := os.Stat(h.Root + at); return err == nil })
}

// CanCreate reports whether nothing is at a path, and neither a volume nor a symbolic link on the way to it.
func (h Host) CanCreate(at string) bool {
	f, err := h.open(at, unix.O_PATH)
	if err == nil {
		f.Close()
	}
	return errors.Is(err, unix.ENOENT) && !Within(h.Volumes, at)
}

// MayHaveChanged reports whether a set that was read at a time, or one of the other paths, may be different by now. It
// reads no file, and does not enter a root that is summed.
func (h Host) MayHaveChanged(s Set, read time.Time, others []string) bool {
	const tick = 20 * time.Millisecond // the kernel's clock for files is coarse
	changed := func(at string, existed bool) bool {
		var st unix.Stat_t
		if unix.Lstat(h.Root+at, &st) != nil {
			return existed
		}
		return time.Unix(st.Ctim.Unix()).After(read.Add(-tick))
	}
	return slices.ContainsFunc(append(s.Paths(), others...), func(at string) bool { return changed(at, false) }) ||
		slices.ContainsFunc(s.Roots, func(r Root) bool {
			return r.Stays == "" && slices.ContainsFunc(r.Files, func(f File) bool { return changed(f.Path, f.Exists()) })
		})
}

// ReadChanges brings a set that was read at a time up to date, and returns the paths of the files that differ. It skips
// the roots that stay, and units, which no program writes.
func (h Host) ReadChanges(s Set, read time.Time) (_ Set, paths []string) {
	r := h.reader()
	var touched []int
	for i, root := range s.Roots {
		if root.Stays == "" && !IsUnitFile(root.Path) && h.MayHaveChanged(Set{Roots: []Root{root}}, read, nil) {
			touched = append(touched, i)
			continue
		}
		for _, f := range root.Files {
			r.bytes -= int64(len(f.Content))
		}
	}
	s.Roots = slices.Clone(s.Roots)
	for _, i := range touched {
		now := r.root(s.Roots[i].Path, false)
		for _, c := range changes(s.Roots[i].Files, now.Files) {
			paths = append(paths, c.To.Path)
		}
		s.Roots[i] = now
	}
	return s, paths
}

// IsAt reports whether this host has f now.
func (h Host) IsAt(f File) bool {
	info, err := os.Lstat(h.Root + f.Path)
	if err != nil {
		return !f.Exists()
	}
	now, err := h.reader().file(entry{f.Path, info})
	return err == nil && now.Sum == f.Sum
}
