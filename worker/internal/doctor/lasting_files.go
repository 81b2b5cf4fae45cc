package doctor

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/linux/watches"
	"drover/worker/internal/files/programs"
)

var (
	coveredFile = &hindrance{"mounts", "uses a file that a later mount covers, which CRIU cannot dump: ",
		"unmount what covers it, or let the program close it"}
	threadPidfd = &hindrance{"descriptors", "has a pidfd of a thread, which CRIU cannot dump", "close it before the move"}
	outerPidfd  = &hindrance{"descriptors", "has a pidfd of a process that stays behind: ",
		"close it before the move, or adopt the tree's common parent"}
	packetPipe = &hindrance{"pipes", "has a pipe in packet mode (O_DIRECT), which CRIU cannot dump",
		"try again when it has closed that pipe, or move it with --mode cold"}
	located = &hindrance{"descriptors", "has an O_PATH descriptor that CRIU cannot restore, of ",
		"try again when it has closed that descriptor, or move it with --mode cold"}
)

// suspectLocated reports whether a descriptor was opened with O_PATH, and is of something that CRIU restores by other
// means than its path.
func (l *inspection) suspectLocated(p *process, link, path, info string) bool {
	var st unix.Stat_t
	if flagsIn(info)&unix.O_PATH == 0 || unix.Stat(link, &st) != nil {
		return false
	}
	switch kind := st.Mode & unix.S_IFMT; {
	case strings.HasPrefix(path, "/memfd:"), strings.HasPrefix(path, "anon_inode:"):
	case kind == unix.S_IFREG, kind == unix.S_IFDIR, kind == unix.S_IFLNK, kind == unix.S_IFCHR && unix.Major(st.Rdev) == majorMemory:
		return false
	}
	l.suspect(located, p.has(path), func() bool {
		now, _ := os.Readlink(link)
		return now == path && flagsIn(fdinfo(p.pid, filepath.Base(link)))&unix.O_PATH != 0
	})
	return true
}

// suspectPackets looks whether a pipe or a FIFO is in packet mode.
func (l *inspection) suspectPackets(p *process, info string) {
	if flagsIn(info)&unix.O_DIRECT == 0 || l.suspected[packetPipe] > 0 {
		return
	}
	l.suspect(packetPipe, p.has(""), recurs(func() bool {
		for _, p := range l.now() {
			for d := range proc.Descriptors(p.pid) {
				var st unix.Stat_t
				if flagsIn(fdinfo(p.pid, d.Name))&unix.O_DIRECT != 0 && unix.Stat(d.Path(), &st) == nil && st.Mode&unix.S_IFMT == unix.S_IFIFO {
					return true
				}
			}
		}
		return false
	}))
}

// suspectCovered looks whether a path still leads to the mount on which a process uses a file.
func (l *inspection) suspectCovered(p *process, link, path string) {
	id, ok := mountID(link)
	at := onMount{id, path}
	if !ok || l.uncovered[at] || strings.HasSuffix(path, deletedMark) {
		return
	}
	l.uncovered[at] = true
	table := l.tableOf(p)
	top, found := table.At(path)
	if !found || top.ID == id || !slices.ContainsFunc(table, func(m *mountinfo.Info) bool { return m.ID == id }) || programs.Bound(table)[path] != "" {
		return
	}
	l.suspect(coveredFile, p.has(path), func() bool {
		root, _ := os.Readlink(proc.Path(p.pid, "root")) // in a chroot, the table's paths begin elsewhere
		name, _ := os.Readlink(link)
		used, _ := mountID(link)
		reached, _ := mountID(proc.Path(p.pid, "root") + path)
		return root == "/" && name == path && used == id && reached != id
	})
}

// onMount is a path on a mount.
type onMount struct {
	mount int
	path  string
}

func mountID(path string) (id int, ok bool) {
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_DONT_SYNC|unix.AT_NO_AUTOMOUNT, unix.STATX_MNT_ID, &st)
	return int(st.Mnt_id), err == nil && st.Mask&unix.STATX_MNT_ID != 0
}

// suspectPidfd looks at what a pidfd refers to.
func (l *inspection) suspectPidfd(p *process, fd, info string) {
	const ofThread = unix.O_EXCL // PIDFD_THREAD
	same := func() bool { return fdinfo(p.pid, fd) == info }
	switch pid := proc.Fields(info).Int("Pid"); {
	case flagsIn(info)&ofThread != 0:
		l.suspect(threadPidfd, p.has(""), same)
	case pid > 0 && !l.in[pid]: // l.in gains those that were forked during the survey
		l.suspect(outerPidfd, p.has(strconv.Itoa(pid)+" ("+commOf(pid)+")"), func() bool { return same() && !l.in[pid] })
	}
}

// watches refuses a tree that watches a file on overlayfs whose path is not found.
func (l *inspection) watches() {
	if l.container != nil && len(l.watchersOfRoot()) > 0 {
		return // it is refused already
	}
	f := &findings{host: l.inv.Host, list: l.inv.Findings}
	for _, w := range watches.OnOverlays(l.procs[0].pid, l.pids()) {
		if i := slices.IndexFunc(l.procs, func(p process) bool { return p.pid == w.Pid }); w.Path == "" && i >= 0 {
			f.no("descriptors", "put what it watches on a volume that is not on overlayfs",
				"process %s watches a file on overlayfs that CRIU cannot find", l.procs[i].has(""))
			break
		}
	}
	l.inv.Findings = f.list
}
