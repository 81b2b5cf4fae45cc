package engine

import (
	"fmt"
	"slices"
	"strings"
)

// Older reports whether version a of CRIU is older than b. CRIU restores the images of older versions, but not those
// of newer ones. An unknown version, "", is neither older nor newer than another.
func Older(a, b string) bool {
	return a != "" && b != "" && slices.Compare(numbers(a), numbers(b)) < 0
}

func numbers(version string) []int {
	n := make([]int, 3)
	_, _ = fmt.Sscanf(version, "%d.%d.%d", &n[0], &n[1], &n[2]) // missing ones are 0
	return n
}

// MissingTested begins the entry of Features.Missing for a CRIU that is newer than those that the host's release of
// drover was tested with. Earlier releases write the same words, so it must not change.
const MissingTested = "a CRIU version that drover was tested with"

// Untested reports whether the host's release of drover was not tested with its CRIU.
func (f Features) Untested() bool {
	return slices.ContainsFunc(f.Missing, func(m string) bool { return strings.HasPrefix(m, MissingTested) })
}

// Fix returns the advice for a host that is unfit.
func (f Features) Fix() string {
	if f.Version != "" && !Older(f.Version, "4.2") { // CRIU is fit, so the kernel is not
		return "boot Linux 5.14 or later, built for pages of 4 KiB"
	}
	return InstallCRIU
}
