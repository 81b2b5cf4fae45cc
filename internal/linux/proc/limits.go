package proc

import (
	"bytes"
	"strconv"
)

// MostFiles returns a process's soft RLIMIT_NOFILE, or 0 if it has ended. Unlike prlimit(2), it needs no capability for
// the process of another user.
func MostFiles(pid int) int { return Limit(pid, "Max open files") }

// Limit returns the soft limit that has a name in /proc/PID/limits. It is 0 if there is none, or if it cannot be read.
func Limit(pid int, name string) (limit int) {
	_ = eachLine(Path(pid, "limits"), func(line []byte) bool { // the limit stays 0
		rest, found := bytes.CutPrefix(line, []byte(name))
		if words := bytes.Fields(rest); found && len(words) > 0 {
			limit, _ = strconv.Atoi(string(words[0]))
		}
		return !found
	})
	return limit
}
