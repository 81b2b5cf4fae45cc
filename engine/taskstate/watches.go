package taskstate

import (
	"cmp"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
)

// This file finds the files that a tree watches with inotify or fanotify on overlayfs. The kernel tells only their inode
// numbers and handles, and an overlay's handles cannot be opened, so CRIU has to be given their paths.
//
// Start with OnOverlays.

// FileWatch is a watched file or directory.
type FileWatch struct {
	Pid  int    // of a process that watches it
	Path string // as the tree's root sees it; "" if it was not found
}

// inode identifies a file as stat(2) does.
type inode struct{ device, number uint64 }

// maxNames limits how many directory entries the search for watched files visits.
const maxNames = 200_000

// OnOverlays returns the watches of the processes on the overlays that root has mounted, the longest path first.
func OnOverlays(root int, pids []int) (all []FileWatch) {
	wanted := map[inode]int{}
	for _, pid := range pids {
		addWatched(pid, wanted)
	}
	if len(wanted) == 0 {
		return nil
	}
	overlays := overlaysOf(root)
	s := search{root: proc.Path(root, "root"), wanted: map[inode]int{}, left: maxNames}
	for id, pid := range wanted {
		if slices.ContainsFunc(overlays, func(m *mountinfo.Info) bool { return deviceOf(m) == id.device }) {
			s.wanted[id] = pid
		}
	}
	for _, m := range overlays {
		s.below(m.Mountpoint, deviceOf(m))
	}
	for _, pid := range s.wanted {
		s.found = append(s.found, FileWatch{Pid: pid})
	}
	slices.SortFunc(s.found, func(a, b FileWatch) int { return cmp.Or(len(b.Path)-len(a.Path), a.Pid-b.Pid) })
	return s.found
}

func deviceOf(m *mountinfo.Info) uint64 { return unix.Mkdev(uint32(m.Major), uint32(m.Minor)) }

// addWatched adds the inodes that a process watches.
func addWatched(pid int, to map[inode]int) {
	for d := range bpf.NotConnections(pid) {
		if kind := d.Object(); kind != "anon_inode:inotify" && kind != "anon_inode:[fanotify]" {
			continue
		}
		for b := range proc.FDInfoLines(pid, d.FD) {
			line := string(b)
			number, ok := hexAfter(line, " ino:")
			if device, known := hexAfter(line, " sdev:"); ok && known {
				const minorBits = 20 // of the kernel's own device numbers
				to[inode{unix.Mkdev(uint32(device>>minorBits), uint32(device&(1<<minorBits-1))), number}] = pid
			}
		}
	}
}

func hexAfter(line, key string) (uint64, bool) {
	_, rest, _ := strings.Cut(line, key)
	word, _, _ := strings.Cut(rest, " ")
	n, err := strconv.ParseUint(word, 16, 64)
	return n, err == nil
}

// overlaysOf lists a process's mounts of overlays whose handles cannot be opened. Volumes come before the root.
func overlaysOf(pid int) []*mountinfo.Info {
	f, err := os.Open(proc.Path(pid, "mountinfo"))
	if err != nil {
		return nil
	}
	defer f.Close()
	all, _ := mountinfo.GetMountsFromReader(f, func(m *mountinfo.Info) (skip, stop bool) {
		return m.FSType != "overlay" || strings.Contains(m.VFSOptions, "nfs_export=on"), false
	})
	slices.SortStableFunc(all, func(a, b *mountinfo.Info) int { return len(b.Root) - len(a.Root) })
	return all
}

// search looks for inodes below a tree's root.
type search struct {
	root   string
	wanted map[inode]int
	found  []FileWatch
	left   int // names that it may still look at
}

// below searches one mount, level by level.
func (s *search) below(top string, device uint64) {
	var dirs []string
	visit := func(name string) {
		var st unix.Stat_t
		if s.left--; unix.Lstat(s.root+name, &st) != nil || st.Dev != device {
			return
		}
		if pid, ok := s.wanted[inode{device, st.Ino}]; ok {
			s.found = append(s.found, FileWatch{pid, name})
			delete(s.wanted, inode{device, st.Ino})
		}
		if st.Mode&unix.S_IFMT == unix.S_IFDIR {
			dirs = append(dirs, name)
		}
	}
	for visit(top); len(dirs) > 0 && s.left > 0 && s.wants(device); dirs = dirs[1:] {
		entries, _ := os.ReadDir(s.root + dirs[0]) // it may be gone
		for _, e := range entries {
			visit(path.Join(dirs[0], e.Name()))
		}
	}
}

func (s *search) wants(device uint64) bool {
	for id := range s.wanted {
		if id.device == device {
			return true
		}
	}
	return false
}
