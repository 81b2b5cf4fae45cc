package osfile

import (
	"os"
	"path/filepath"
	"strings"
)

// Follow returns where an absolute path leads. Unlike filepath.EvalSymlinks it needs nothing to exist, and also follows
// a link whose target is missing.
func Follow(path string) string {
	const maxLinks = 40 // as for the kernel
	done, rest := "/", strings.Split(path, "/")
	for links := 0; len(rest) > 0; {
		next := filepath.Join(done, rest[0])
		rest = rest[1:]
		to, err := os.Readlink(next)
		if err != nil || links == maxLinks {
			done = next
			continue
		}
		links++
		rest = append(strings.Split(to, "/"), rest...)
		if filepath.IsAbs(to) {
			done = "/"
		}
	}
	return done
}
