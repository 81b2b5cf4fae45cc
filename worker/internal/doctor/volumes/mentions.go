package volumes

import (
	"bytes"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
)

// Limits of pathsInFiles: the files that it reads, the size of each, and the paths that it takes from each.
const mostScripts, largestScript, mostMentions = 32, 64 << 10, 200

var absolutePath = regexp.MustCompile(`[\s"'=>(](/\w[\w./@-]*)`)

// pathsInEnvironment returns the paths that the variables of a tree's root name, without those that every process has.
func pathsInEnvironment(root int, s workload.Spec) []string {
	var values []string
	text, _ := proc.Head(root, "environ") // it may have ended
	for _, v := range append(strings.Split(string(text), "\x00"), s.Env...) {
		if key, value, _ := strings.Cut(v, "="); !slices.Contains([]string{"HOME", "PWD", "OLDPWD", "PATH", "SHELL", "_"}, key) {
			values = append(values, value)
		}
	}
	return resolved(values)
}

// pathsInFiles returns the paths that stand in those of the files that are small texts, such as scripts and settings.
func pathsInFiles(files []string) []string {
	var all []string
	for _, file := range files[:min(len(files), mostScripts)] {
		if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() || info.Size() == 0 || info.Size() > largestScript {
			continue
		}
		f, err := os.OpenFile(file, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
		if err != nil {
			continue
		}
		text, _ := io.ReadAll(io.LimitReader(f, largestScript)) // a part is as good
		f.Close()
		if bytes.IndexByte(text, 0) >= 0 {
			continue
		}
		for _, m := range absolutePath.FindAllSubmatch(text, mostMentions) {
			all = append(all, string(m[1]))
		}
	}
	return resolved(all)
}
