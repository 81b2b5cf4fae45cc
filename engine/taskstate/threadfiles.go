package taskstate

import (
	"os"
	"strconv"
	"strings"

	"drover/internal/linux/proc"
)

// ThreadFile is the cause for refusing a path for which IsThreadFile is true. The path follows its Detail.
var ThreadFile = &Cause{"has a thread's file open, which CRIU would open before it creates the thread: ", "try again when it has closed that file" + orCold}

// IsThreadFile reports whether a path, as process pid sees it, is in /proc and belongs to a thread that is not the first of
// its process.
func IsThreadFile(pid int, path string) bool {
	rest, inProc := strings.CutPrefix(path, "/proc/")
	if !inProc {
		return false
	}
	parts := strings.Split(strings.TrimSuffix(rest, " (deleted)"), "/")
	id, err := strconv.Atoi(parts[0])
	if err != nil {
		return false
	}
	if len(parts) > 2 && parts[1] == "task" && parts[2] != parts[0] {
		return true
	}
	status, err := os.ReadFile(proc.Path(pid, "root/proc/"+parts[0]+"/status")) // a thread has a directory there that is not listed
	return err == nil && proc.Fields(status).Int("Tgid") != id
}
