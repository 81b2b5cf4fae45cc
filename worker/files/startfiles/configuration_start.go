package startfiles

import (
	"iter"
	"maps"
	"slices"

	"drover/worker/host/packages"
)

// Roots returns the files and directories in /etc that configure a program. It reads none of them.
func (h ConfigHost) Roots(p ConfigProgram) []string {
	return slices.DeleteFunc(h.own(p.Names, p.Args), h.ignores)
}

// Settings yields the lines of the files at a path that are in force, without their comments.
func (h ConfigHost) Settings(root string) iter.Seq[string] { return h.settings([]string{root}) }

// IsLeftover reports whether an editor, a package manager or drover has left a file of that name beside another.
func IsLeftover(name string) bool { return leftovers.MatchString(name) }

// Shipped returns the MD5 sums with which packages have installed their configuration files, by path.
func (h ConfigHost) Shipped() map[string]string {
	sums := map[string]string{}
	for _, p := range packages.ReadDatabase(h.Root).Packages {
		maps.Copy(sums, p.Conffiles)
	}
	return sums
}
