package startfiles

import (
	"path"
	"slices"
	"time"
	"unicode/utf8"
)

// mostSampled is how many data files of one directory are compared between hosts.
const mostSampled = 16

// Data is what a program seems to have written into its application's directory.
type Data struct {
	// Sample has a summed root for each of the files that were written last.
	Sample Set
	// Logs are no start files, and stay on their host.
	Logs []string
}

// DataIn searches directories of applications for databases, and for other files than code and settings that were written
// after a time, or well after the code. It skips those on network file systems.
func (h Host) DataIn(dirs []string, after time.Time) (d Data) {
	r := h.reader()
	isLog := func(at string) bool { return path.Ext(at) == ".log" && !Within(h.Volumes, at) }
	for _, dir := range slices.DeleteFunc(slices.Clone(dirs), h.isRemote) {
		all, _, _ := h.list(dir, func(at string) bool { return h.skips(at) && !isLog(at) }) // Read reports an unreadable root
		since := after
		if installed := installedAt(all); !installed.IsZero() && installed.Before(after) {
			since = installed
		}
		all = slices.DeleteFunc(all, func(e entry) bool { return !e.isData(since) })
		slices.SortStableFunc(all, func(a, b entry) int { return b.ModTime().Compare(a.ModTime()) })
		full := len(d.Sample.Roots) + mostSampled
		for _, e := range all {
			if isLog(e.path) {
				d.Logs = append(d.Logs, e.path)
			} else if len(d.Sample.Roots) < full && mayCarry(e.path) && utf8.ValidString(e.path) {
				d.Sample.Roots = append(d.Sample.Roots, r.sumUp(e.path, []entry{e}, ""))
			}
		}
	}
	return d
}

func (e entry) isData(after time.Time) bool {
	isDatabase := slices.Contains([]string{".db", ".sqlite", ".sqlite3"}, path.Ext(e.path))
	return e.Mode().IsRegular() && (isDatabase || e.ModTime().After(after) && !e.isCode())
}

// isCode reports whether a regular file is a program, or holds settings.
func (e entry) isCode() bool { return e.Mode()&0o111 != 0 || readAtStart().MatchString(e.path) }

// installedAt returns by when an application's own files were in place, or zero if it has no code. Later files are from
// earlier runs of the program.
func installedAt(all []entry) (at time.Time) {
	const installTakes = time.Minute
	for _, e := range all {
		if done := e.ModTime().Add(installTakes); e.Mode().IsRegular() && done.After(at) && e.isCode() {
			at = done
		}
	}
	return at
}

// Below returns the roots that are in a directory.
func (s Set) Below(dir string) Set {
	return Set{Roots: slices.DeleteFunc(slices.Clone(s.Roots), func(r Root) bool { return !Within([]string{dir}, r.Path) })}
}

// NewSince returns the paths of the files that an earlier set does not have as they are.
func (s Set) NewSince(earlier Set) (paths []string) {
	for _, r := range s.Roots {
		for _, f := range r.Files {
			if !earlier.Has(f) {
				paths = append(paths, f.Path)
			}
		}
	}
	return paths
}
