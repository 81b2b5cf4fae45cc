package descriptors

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/worker/internal/doctor/base"
)

var (
	ThreadPidfd = &base.Blocker{
		Check:  "descriptors",
		Detail: "has a pidfd of a thread, which CRIU cannot dump",
		Fix:    "close it before the move",
	}
	OuterPidfd = &base.Blocker{
		Check:  "descriptors",
		Detail: "has a pidfd of a process that stays behind: ",
		Fix:    "close it before the move, or adopt the tree's common parent",
	}
	PacketPipe = &base.Blocker{
		Check:  "pipes",
		Detail: "has a pipe in packet mode (O_DIRECT), which CRIU cannot dump",
		Fix:    "try again when it has closed that pipe, or move it with --mode cold",
	}
	PathOnly = &base.Blocker{
		Check:  "descriptors",
		Detail: "has an O_PATH descriptor that CRIU cannot restore, of ",
		Fix:    "try again when it has closed that descriptor, or move it with --mode cold",
	}
)

// SuspectPathOnly reports whether a descriptor was opened with O_PATH, and is of something that CRIU restores by other
// means than its path.
func SuspectPathOnly(tree *base.Tree, p *base.Process, link, path, info string) bool {
	var st unix.Stat_t
	if base.FlagsIn(info)&unix.O_PATH == 0 || unix.Stat(link, &st) != nil {
		return false
	}
	switch kind := st.Mode & unix.S_IFMT; {
	case strings.HasPrefix(path, "/memfd:"), strings.HasPrefix(path, "anon_inode:"):
	case kind == unix.S_IFREG, kind == unix.S_IFDIR, kind == unix.S_IFLNK, kind == unix.S_IFCHR && unix.Major(st.Rdev) == majorMemory:
		return false
	}
	tree.Suspects.Add(PathOnly, p.Has(path), func() bool {
		now, _ := os.Readlink(link)
		return now == path && base.FlagsIn(base.FDInfo(p.Pid, filepath.Base(link)))&unix.O_PATH != 0
	})
	return true
}

// SuspectPackets looks whether a pipe or a FIFO is in packet mode.
func SuspectPackets(tree *base.Tree, p *base.Process, info string) {
	if base.FlagsIn(info)&unix.O_DIRECT == 0 || tree.Suspects.Count(PacketPipe) > 0 {
		return
	}
	tree.Suspects.Add(PacketPipe, p.Has(""), base.Recurs(func() bool {
		for _, p := range tree.CurrentProcs() {
			for d := range proc.Descriptors(p.Pid) {
				var st unix.Stat_t
				if base.FlagsIn(base.FDInfo(p.Pid, d.Name))&unix.O_DIRECT != 0 && unix.Stat(d.Path(), &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFIFO {
					return true
				}
			}
		}
		return false
	}))
}

// SuspectPidfd looks at what a pidfd refers to.
func SuspectPidfd(tree *base.Tree, p *base.Process, fd, info string) {
	const ofThread = unix.O_EXCL // PIDFD_THREAD
	same := func() bool { return base.FDInfo(p.Pid, fd) == info }
	switch pid := proc.Fields(info).Int("Pid"); {
	case base.FlagsIn(info)&ofThread != 0:
		tree.Suspects.Add(ThreadPidfd, p.Has(""), same)
	case pid > 0 && !tree.Members[pid]: // l.in gains those that were forked during the survey
		tree.Suspects.Add(OuterPidfd, p.Has(strconv.Itoa(pid)+" ("+base.CommOf(pid)+")"), func() bool { return same() && !tree.Members[pid] })
	}
}
