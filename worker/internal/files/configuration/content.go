package configuration

import (
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// content matches a directory in which Debian's hosts keep what a site serves.
var content = regexp.MustCompile(`(?:^|[\s"'=:])((?:/var/www|/srv)/[\w.@+-]+)`)

// Content returns the directories in /var/www and /srv that exist, and that the configuration at roots names outside
// comments. A program opens those only for a request, so nothing else shows that it needs them.
func (h Host) Content(roots []string) (dirs []string) {
	for line := range h.settings(roots) {
		if strings.Contains(line, "/srv/") || strings.Contains(line, "/var/www/") {
			for _, m := range content.FindAllStringSubmatch(line, -1) {
				dirs = append(dirs, m[1])
			}
		}
	}
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(dirs))), func(dir string) bool {
		info, err := os.Stat(h.Root + dir)
		return err != nil || !info.IsDir() || filepath.Clean(dir) != dir
	})
}

// settings yields the lines of the files at roots that are in force, without their comments.
func (h Host) settings(roots []string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, file := range h.inForce(roots) {
			text, _ := os.ReadFile(file) // what cannot be read names nothing
			for line := range strings.Lines(string(text)) {
				if line, _, _ = strings.Cut(strings.TrimSpace(line), "#"); !strings.HasPrefix(line, ";") && !yield(line) {
					return
				}
			}
		}
	}
}

// inForce lists the files at roots, except leftovers and those that are only available to be enabled.
func (h Host) inForce(roots []string) (files []string) {
	left := mostFiles
	for _, root := range roots {
		_ = filepath.WalkDir(h.Root+root, func(at string, d fs.DirEntry, err error) error {
			if left--; err != nil || left < 0 {
				return fs.SkipAll
			}
			if d.IsDir() && (strings.HasSuffix(at, "-available") || leftovers.MatchString(d.Name())) {
				return fs.SkipDir
			}
			if info, err := os.Stat(at); err == nil && info.Mode().IsRegular() && info.Size() <= mostBytes && !leftovers.MatchString(d.Name()) {
				files = append(files, at)
			}
			return nil
		})
	}
	return files
}
