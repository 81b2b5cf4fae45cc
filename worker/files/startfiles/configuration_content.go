package startfiles

import (
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strings"
)

// settings yields the lines of the files at roots that are in force, without their comments.
func (h ConfigHost) settings(roots []string) iter.Seq[string] {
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
func (h ConfigHost) inForce(roots []string) (files []string) {
	left := maxConfigFiles
	for _, root := range roots {
		_ = filepath.WalkDir(h.Root+root, func(at string, d fs.DirEntry, err error) error {
			if left--; err != nil || left < 0 {
				return fs.SkipAll
			}
			if d.IsDir() && (strings.HasSuffix(at, "-available") || leftovers.MatchString(d.Name())) {
				return fs.SkipDir
			}
			if info, err := os.Stat(at); err == nil && info.Mode().IsRegular() && info.Size() <= maxConfigBytes && !leftovers.MatchString(d.Name()) {
				files = append(files, at)
			}
			return nil
		})
	}
	return files
}
