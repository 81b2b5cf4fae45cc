package doctor

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/taskstate"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
	"drover/worker/doctor/check"
)

// These are descriptors that block a dump for as long as they stay open.
var (
	threadPidfd = &check.Blocker{
		Check:  "descriptors",
		Detail: "has a pidfd of a thread, which CRIU cannot dump",
		Fix:    "close it before the move",
	}
	outerPidfd = &check.Blocker{
		Check:  "descriptors",
		Detail: "has a pidfd of a process that stays behind: ",
		Fix:    "close it before the move, or adopt the processes' common parent",
	}
	packetPipe = &check.Blocker{
		Check:  "pipes",
		Detail: "has a pipe in packet mode (O_DIRECT), which CRIU cannot dump",
		Fix:    "try again when it has closed that pipe, or move it with --mode cold",
	}
	threadFile = &check.Blocker{Check: "descriptors", Detail: taskstate.ThreadFile.Detail, Fix: taskstate.ThreadFile.Fix}
	rootsFile  = &check.Blocker{Check: "descriptors", Detail: taskstate.RootsFile.Detail, Fix: taskstate.RootsFile.Fix}
	pathOnly   = &check.Blocker{
		Check:  "descriptors",
		Detail: "has an O_PATH descriptor that CRIU cannot restore, of ",
		Fix:    "try again when it has closed that descriptor, or move it with --mode cold",
	}
)

// suspectPathOnly adds a suspect, and returns true, for an O_PATH descriptor of an object that CRIU does not restore by
// its path, such as a FIFO or a memfd.
func suspectPathOnly(tree *check.Tree, p *check.Process, link, path, info string) bool {
	var st unix.Stat_t
	if check.FlagsIn(info)&unix.O_PATH == 0 || unix.Stat(link, &st) != nil {
		return false
	}
	switch kind := st.Mode & unix.S_IFMT; {
	case strings.HasPrefix(path, "/memfd:"), strings.HasPrefix(path, "anon_inode:"):
	case kind == unix.S_IFREG, kind == unix.S_IFDIR, kind == unix.S_IFLNK, kind == unix.S_IFCHR && unix.Major(st.Rdev) == majorMemory:
		return false
	}
	tree.Suspects.Add(pathOnly, p.Owns(path), func() bool {
		now, _ := os.Readlink(link)
		return now == path && check.FlagsIn(check.FDInfo(p.Pid, filepath.Base(link)))&unix.O_PATH != 0
	})
	return true
}

// suspectKernelFile adds a suspect, and returns true, for a descriptor of a file in a thread's directory of /proc, and of one that
// would give the process root's rights.
func suspectKernelFile(tree *check.Tree, p *check.Process, link, path string) bool {
	var blocker *check.Blocker
	switch {
	case taskstate.IsThreadFile(p.Pid, path):
		blocker = threadFile
	case taskstate.GainsAsRoots(p.Pid, link, path):
		blocker = rootsFile
	default:
		return false
	}
	tree.Suspects.Add(blocker, p.Owns(path), func() bool {
		now, _ := os.Readlink(link)
		return now == path
	})
	return true
}

// suspectPackets adds a suspect if a pipe or FIFO is in packet mode. info is the descriptor's fdinfo.
func suspectPackets(tree *check.Tree, p *check.Process, info string) {
	if check.FlagsIn(info)&unix.O_DIRECT == 0 || tree.Suspects.Count(packetPipe) > 0 {
		return
	}
	tree.Suspects.Add(packetPipe, p.Owns(""), check.Recurs(func() bool {
		for _, p := range tree.CurrentProcs() {
			for d := range bpf.NotConnections(p.Pid) {
				var st unix.Stat_t
				if !strings.HasPrefix(d.Object(), "socket:") && check.FlagsIn(check.FDInfo(p.Pid, d.Name))&unix.O_DIRECT != 0 &&
					unix.Stat(d.Path(), &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFIFO {
					return true
				}
			}
		}
		return false
	}))
}

// suspectPidfd adds a suspect if a pidfd refers to a thread, or to a process outside the tree.
func suspectPidfd(tree *check.Tree, p *check.Process, fd, info string) {
	const ofThread = unix.O_EXCL // PIDFD_THREAD
	same := func() bool { return check.FDInfo(p.Pid, fd) == info }
	switch pid := proc.Fields(info).Int("Pid"); {
	case check.FlagsIn(info)&ofThread != 0:
		tree.Suspects.Add(threadPidfd, p.Owns(""), same)
	case pid > 0 && !tree.Members[pid]: // Members later gains processes that were forked during the walk
		tree.Suspects.Add(outerPidfd, p.Owns(strconv.Itoa(pid)+" ("+check.CommOf(pid)+")"), func() bool { return same() && !tree.Members[pid] })
	}
}
