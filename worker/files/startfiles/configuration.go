package startfiles

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
)

// This file finds the files in /etc that configure a program, and reads what they name. It changes nothing.

// Limits of what is read on each host.
const (
	maxConfigFiles = 2000
	maxConfigBytes = 1 << 20 // of a file
)

// ConfigHost reads one host's files.
type ConfigHost struct {
	Root string // prefix of every path; "" except in tests
	// Moves reports whether a path is in one of the workload's volumes.
	Moves func(path string) bool
}

// ConfigProgram says what a workload runs.
type ConfigProgram struct {
	Names []string // of its unit and its programs
	Args  []string // paths on its command lines
}

// divided are directories with a part for each instance, which its command line names.
var divided = []string{"/etc/postgresql", "/etc/php"}

// own returns what in /etc has one of the names, and the paths among args that are elsewhere.
func (h ConfigHost) own(names, args []string) (own []string) {
	entries, _ := os.ReadDir(h.Root + "/etc") // a host without it has no configuration
	for _, e := range entries {
		name, isFile := strings.CutSuffix(e.Name(), ".conf")
		if (isFile || e.IsDir()) && slices.ContainsFunc(names, func(n string) bool { return beginsWithWord(n, name) }) {
			own = append(own, "/etc/"+e.Name())
		}
	}
	for _, arg := range args {
		if i := slices.IndexFunc(own, func(dir string) bool { return mounts.Below(dir, arg) }); i < 0 {
			own = append(own, arg)
		} else if slices.Contains(divided, own[i]) && strings.Count(arg, "/") > 3 {
			own[i] = path.Dir(arg)
		}
	}
	return own
}

// beginsWithWord reports whether word is name, or a part of it before something other than a letter.
func beginsWithWord(name, word string) bool {
	rest, ok := strings.CutPrefix(name, word)
	return ok && word != "" && (rest == "" || !unicode.IsLetter(rune(rest[0])))
}

// ignores reports whether a path is no setting to look at: it is outside /etc, describes the host, or moves.
func (h ConfigHost) ignores(at string) bool {
	return !strings.HasPrefix(at, "/etc/") || path.Clean(at) != at || volumes.MayReplace(at) != nil || h.Moves(at)
}

// leftovers matches the names that editors, package managers and drover leave beside a file.
var leftovers = regexp.MustCompile(`(~|\.(bak|old|orig|save|swp|rpmnew|rpmsave|(dpkg|ucf)-[a-z]+))$|\.drover-set|^\.git$`)
