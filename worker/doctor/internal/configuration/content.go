package configuration

import (
	"io/fs"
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
	left := mostFiles
	for _, root := range roots {
		_ = filepath.WalkDir(h.Root+root, func(at string, d fs.DirEntry, err error) error { // what cannot be read names nothing
			if left--; err != nil || left < 0 {
				return fs.SkipAll
			}
			if d.IsDir() && (strings.HasSuffix(at, "-available") || leftovers.MatchString(d.Name())) {
				return fs.SkipDir
			}
			if info, err := os.Stat(at); err == nil && info.Mode().IsRegular() && info.Size() <= mostBytes && !leftovers.MatchString(d.Name()) {
				text, _ := os.ReadFile(at)
				dirs = append(dirs, contentIn(string(text))...)
			}
			return nil
		})
	}
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(dirs))), func(dir string) bool {
		info, err := os.Stat(h.Root + dir)
		return err != nil || !info.IsDir() || filepath.Clean(dir) != dir
	})
}

func contentIn(text string) (dirs []string) {
	for line := range strings.Lines(text) {
		if line, _, _ = strings.Cut(line, "#"); strings.Contains(line, "/srv/") || strings.Contains(line, "/var/www/") {
			for _, m := range content.FindAllStringSubmatch(line, -1) {
				dirs = append(dirs, m[1])
			}
		}
	}
	return dirs
}
