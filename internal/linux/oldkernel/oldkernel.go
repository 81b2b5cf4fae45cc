// Package oldkernel lets tests run the code for an older kernel on a newer one. A program that is linked with
//
//	-X drover/internal/linux/oldkernel.assumed=6.1
//
// fails each probe of a feature that came after Linux 6.1. Released programs assume nothing.
package oldkernel

import "fmt"

var assumed string // set by the linker

// Lacks reports whether the program must do without a feature that came with Linux major.minor. A probe asks this
// before it asks the kernel.
func Lacks(major, minor int) bool { return before(assumed, major, minor) }

func before(version string, major, minor int) bool {
	var a, b int
	if _, err := fmt.Sscanf(version, "%d.%d", &a, &b); err != nil {
		return false
	}
	return a < major || a == major && b < minor
}
