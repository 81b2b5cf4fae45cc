package definition

import (
	"cmp"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

// ParseVolume reads a volume as --volume takes it: HOST:INSIDE[:shared] for a sandboxed workload, and otherwise
// DIRECTORY[:shared].
func ParseVolume(text string, sandboxed bool) (workload.Volume, error) {
	if !sandboxed {
		dir, shared := strings.CutSuffix(text, ":shared")
		return workload.Volume{Host: Directory(dir), Inside: Directory(dir), Shared: shared}, nil
	}
	parts := strings.Split(text, ":")
	shared := len(parts) == 3 && parts[2] == "shared"
	if len(parts) != 2 && !shared {
		return workload.Volume{}, errs.New(errs.Invalid, "volume %q is not of the form HOST:INSIDE or HOST:INSIDE:shared", text)
	}
	return workload.Volume{Host: Directory(parts[0]), Inside: Directory(parts[1]), Shared: shared}, nil
}

// VolumeText returns a volume as ParseVolume reads it.
func VolumeText(v workload.Volume, sandboxed bool) string {
	text := v.Host
	if sandboxed {
		text += ":" + v.Inside
	}
	if v.Shared {
		text += ":shared"
	}
	return text
}

// Directory drops the slash with which a shell completes the name of a directory.
func Directory(dir string) string { return cmp.Or(strings.TrimRight(dir, "/"), dir) }
