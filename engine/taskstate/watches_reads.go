package taskstate

import (
	"regexp"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// HasUnreadEvents reports whether events wait in the inotify queue that a process has as that descriptor.
func HasUnreadEvents(pid, number int) bool {
	fd, err := osfile.DuplicateFrom(pid, number)
	if err != nil {
		return false // it was closed meanwhile
	}
	defer unix.Close(fd)
	n, _ := unix.IoctlGetInt(fd, unix.TIOCINQ)
	return n > 0
}

var maskOfWatch = regexp.MustCompile(` mask:([0-9a-f]+) `)

// SeesReads reports whether a process's inotify descriptor gets events when drover reads the files that it watches.
func SeesReads(pid, number int) bool {
	for line := range proc.FDInfoLines(pid, number) {
		if m := maskOfWatch.FindSubmatch(line); m != nil {
			if mask, _ := strconv.ParseUint(string(m[1]), 16, 32); mask&(unix.IN_OPEN|unix.IN_ACCESS|unix.IN_CLOSE_NOWRITE) != 0 {
				return true
			}
		}
	}
	return false
}
