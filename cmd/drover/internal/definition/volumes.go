package definition

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

var volumeOptions = regexp.MustCompile(`:(ro|rw|shared)([:,](ro|rw|shared))*$`)

// ParseVolume reads a volume as --volume takes it: HOST:INSIDE for a sandboxed workload, and otherwise DIRECTORY. The
// options ro, rw and shared may follow a colon.
func ParseVolume(text string, sandboxed bool) (workload.Volume, error) {
	options := volumeOptions.FindString(text)
	host := VolumePaths(text)
	inside, hasBoth := host, true
	if sandboxed {
		host, inside, hasBoth = strings.Cut(host, ":")
	}
	v := workload.Volume{Host: Directory(host), Inside: Directory(inside), Shared: strings.Contains(options, "shared"), ReadOnly: strings.Contains(options, "ro")}
	switch {
	case !hasBoth, sandboxed && strings.Contains(inside, ":"):
		return v, errs.New(errs.Invalid, "volume %q is not of the form HOST:INSIDE or HOST:INSIDE:OPTIONS; the options are ro, rw and shared", text)
	case v.ReadOnly && strings.Contains(options, "rw"):
		return v, errs.New(errs.Invalid, "volume %q is both ro and rw", text)
	case sandboxed && host != "" && !strings.ContainsAny(host, "/.~"):
		return v, errs.New(errs.Invalid, "volume %q: drover has no named volumes; give a directory by its absolute path", text)
	case strings.HasPrefix(host, "./"):
		return v, errs.New(errs.Invalid, "volume %q: give the absolute path that the directory has on the service's host", text)
	}
	return v, nil
}

// VolumePaths returns a volume's text without its options.
func VolumePaths(text string) string { return volumeOptions.ReplaceAllString(text, "") }

// VolumeText returns a volume as ParseVolume reads it.
func VolumeText(v workload.Volume, sandboxed bool) string {
	text := v.Host
	if sandboxed {
		text += ":" + v.Inside
	}
	if v.ReadOnly {
		text += ":ro"
	}
	if v.Shared {
		text += ":shared"
	}
	return text
}

// Directory drops the slash with which a shell completes the name of a directory.
func Directory(dir string) string { return cmp.Or(strings.TrimRight(dir, "/"), dir) }

// dropped returns the directories of the volumes in have that no volume in want contains. Those on shared storage do not
// count, because they never move.
func dropped(have, want []workload.Volume) (dirs []string) {
	for _, old := range have {
		contains := func(v workload.Volume) bool { return strings.HasPrefix(old.Host+"/", Directory(v.Host)+"/") }
		if !old.Shared && !slices.ContainsFunc(want, contains) {
			dirs = append(dirs, old.Host)
		}
	}
	return dirs
}
