package configuration

import (
	"iter"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Roots returns the files and directories in /etc that configure a program. Unlike Find, it reads none of them.
func (h Host) Roots(p Program) []string {
	return slices.DeleteFunc(h.own(p.Names, p.Args), h.ignores)
}

// Settings yields the lines of the files at a path that are in force, without their comments.
func (h Host) Settings(root string) iter.Seq[string] { return h.settings([]string{root}) }

// IsLeftover reports whether an editor, a package manager or drover has left a file of that name beside another.
func IsLeftover(name string) bool { return leftovers.MatchString(name) }

// Shipped returns the MD5 sums with which packages have installed their configuration files, by path.
func (h Host) Shipped() map[string]string {
	sums := map[string]string{}
	for path, file := range h.conffiles() {
		sums[path] = file.sum
	}
	return sums
}

// installTakes is how long after unpacking a package its scripts are taken to run.
const installTakes = 10 * time.Minute

// WasInstalling reports whether dpkg was at work at a time. A file that was last written then is probably one that a
// package's script has generated.
func (h Host) WasInstalling(at time.Time) bool {
	if status, err := os.Stat(h.Root + "/var/lib/dpkg/status"); err != nil || at.After(status.ModTime()) {
		return false
	}
	lists, _ := filepath.Glob(h.Root + "/var/lib/dpkg/info/*.list")
	return slices.ContainsFunc(lists, func(list string) bool {
		info, err := os.Stat(list)
		return err == nil && !at.Before(info.ModTime()) && at.Sub(info.ModTime()) < installTakes
	})
}
