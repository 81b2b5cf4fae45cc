package doctor

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/injected"
	"drover/internal/linux/mqueue"
	"drover/internal/linux/proc"
	"drover/internal/linux/sqlite"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/files/programs"
	"drover/worker/internal/files/volumes"
)

// deletedMark is what the kernel puts after the path of a file that has lost its name.
const deletedMark = " (deleted)"

type inode struct{ dev, ino uint64 }

// descriptors looks at what a process has open.
func (l *inspection) descriptors(p *process) error {
	fds, err := proc.DescriptorNames(p.pid)
	if err != nil {
		return err
	}
	for _, fd := range fds {
		link := proc.Path(p.pid, "fd/"+fd)
		path, err := os.Readlink(link)
		if err != nil {
			continue // closed meanwhile
		}
		info := fdinfo(p.pid, fd)
		l.noteLocks(p, path, info)
		l.descriptor(p, fd, link, path, info)
	}
	return nil
}

// fdinfo returns what the kernel says of a descriptor, without the end of long lists; "" if it was closed meanwhile.
func fdinfo(pid int, fd string) string {
	number, _ := strconv.Atoi(fd)
	return string(proc.FDInfo(pid, number))
}

// locksIn reports whether a descriptor's fdinfo lists a lock.
func locksIn(info string) bool {
	return strings.HasPrefix(info, "lock:") || strings.Contains(info, "\nlock:")
}

func (l *inspection) descriptor(p *process, fd, link, path, info string) {
	kind, _, _ := strings.Cut(path, ":")
	switch {
	case l.suspectLocated(p, link, path, info):
	case kind == "socket":
		if _, known := l.sockets[path]; !known {
			n, _ := strconv.Atoi(fd)
			l.sockets[path] = heldSocket{p.has(""), p.pid, n}
		}
	case kind == "pipe":
		l.pipe(p, fd, path, info)
		l.suspectPackets(p, info)
	case path == "anon_inode:[pidfd]":
		l.suspectPidfd(p, fd, info)
	case path == "anon_inode:inotify":
		l.suspectEvents(p, fd)
	case kind == "anon_inode":
		if n, _ := strconv.Atoi(fd); !injected.Is(p.pid, n, path) { // the dump closes what drover has left
			l.anonymous(p, path)
		}
	case strings.HasPrefix(path, "/") && path != "/dev/mqueue" && isOn(link, mqueue.Magic):
		l.openQueues = append(l.openQueues, openQueue{p.has(strings.TrimSuffix(path, deletedMark)), link})
	case strings.HasPrefix(path, "/"):
		l.opened(p, link, path, info)
	}
}

// dumpable are the anonymous inodes that CRIU dumps.
var dumpable = []string{"eventfd", "eventpoll", "inotify", "signalfd", "timerfd", "fanotify", "pidfd", "bpf-map"}

func (l *inspection) anonymous(p *process, path string) {
	name := strings.Trim(strings.TrimPrefix(path, "anon_inode:"), "[]")
	if !slices.Contains(dumpable, name) {
		l.seen.anon = append(l.seen.anon, p.has(name))
	}
}

// opened looks at a descriptor of something that has or had a path.
func (l *inspection) opened(p *process, link, path, info string) {
	var st unix.Stat_t
	if unix.Stat(link, &st) != nil {
		return // closed meanwhile
	}
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFCHR, unix.S_IFBLK:
		l.device(p, link, path, info, st)
	case unix.S_IFREG, unix.S_IFDIR, unix.S_IFIFO:
		flags := flagsIn(info)
		if st.Mode&unix.S_IFMT == unix.S_IFIFO {
			l.suspectPackets(p, info)
		}
		if isWritable(flags) && st.Mode&unix.S_IFMT == unix.S_IFREG && isSQLite(l.opener, link, st.Size) {
			l.seen.databases = append(l.seen.databases, database{p.has(path), sqlite.OpensWith(flags)})
		}
		l.file(p, link, path, st, opening{writes: isWritable(flags), appends: flags&unix.O_APPEND != 0})
	}
}

// mappings inspects a process's mapped files. It goes through map_files, which leads to the mapped inode even if the
// path has changed.
func (l *inspection) mappings(p *process) error {
	return proc.EachMapping(p.pid, func(m proc.Mapping) {
		path := m.Path
		switch {
		case strings.HasPrefix(path, "/SYSV"):
			l.seen.shm = append(l.seen.shm, p.has(strings.TrimSuffix(path, deletedMark)))
		case strings.HasPrefix(path, "/secretmem"):
			l.seen.anon = append(l.seen.anon, p.has("secretmem"))
		case strings.HasPrefix(path, "/dmabuf"):
			l.seen.anon = append(l.seen.anon, p.has("dmabuf"))
		case strings.HasPrefix(path, "anon_inode:"):
			l.anonymous(p, path)
		case isMappedTCP(p.pid, m):
			l.suspectMappedTCP(p)
		case strings.HasPrefix(path, "/"):
			link := proc.Path(p.pid, "map_files/"+m.Span())
			var st unix.Stat_t
			if unix.Stat(link, &st) != nil {
				return // unmapped meanwhile
			}
			switch st.Mode & unix.S_IFMT {
			case unix.S_IFREG:
				l.noteMapped(p, path)
				l.file(p, link, path, st, opening{mapped: true, writes: m.WritesFile()})
			case unix.S_IFCHR, unix.S_IFBLK:
				l.device(p, link, path, "", st)
			}
		}
	})
}

// opening describes how a process has opened a file.
type opening struct {
	mapped  bool
	writes  bool // or may write, through this descriptor or mapping
	appends bool // whenever it writes
}

// file notes a file that is open or mapped, at most once.
func (l *inspection) file(p *process, name, path string, st unix.Stat_t, how opening) {
	if unnamed(path) || l.isHostCache(path, st, how) {
		return
	}
	if l.isCopy(path, st) {
		l.inv.Copies = true
		return
	}
	l.suspectCovered(p, name, path)
	if gone, ok := strings.CutSuffix(path, deletedMark); ok && !l.exists(p, path, st) {
		l.lost(p, name, gone, st)
		return
	}
	if !l.comesAlong(name, path) && !l.seen.memory.has(st) {
		l.keep(name, path, st, how)
	}
}

// keep puts a file into the inventory.
func (l *inspection) keep(name, path string, st unix.Stat_t, how opening) {
	f, known := l.files[path]
	if !known && len(l.files) >= maxFiles {
		l.inv.Truncated = true
		return
	}
	f.Path, f.Mode = path, st.Mode
	if st.Mode&unix.S_IFMT == unix.S_IFREG {
		f.Size = st.Size
	}
	if how.writes {
		f.Grows = how.appends && (f.Grows || !f.Append)
	}
	f.Mapped, f.Append = f.Mapped || how.mapped, f.Append || how.writes
	if how.mapped {
		f.BuildID = l.buildID(name, st)
	}
	l.files[path], l.links[path] = f, link{name, inode{st.Dev, st.Ino}, known}
}

// closed reports whether a file that the tree was only reading has been closed since. The target need not match such a
// file, for example /etc/hostname.
func (l *inspection) closed(f workerapi.File) bool {
	at := l.links[f.Path]
	if f.Mapped || f.Append || at.more {
		return false
	}
	var st unix.Stat_t
	return unix.Stat(at.name, &st) != nil || inode{st.Dev, st.Ino} != at.id
}

// unnamed reports whether a path is one of the kernel's for memory that never had a name.
func unnamed(path string) bool {
	for _, p := range []string{"/memfd:", "/dev/zero", "/anon_hugepage", "/[aio]", "/drm", "/i915"} {
		if strings.HasPrefix(path, p) {
			return true
		}
	}
	return false
}

// exists reports whether path really names the file, since a real name may end in " (deleted)".
func (l *inspection) exists(p *process, path string, st unix.Stat_t) bool {
	var now unix.Stat_t
	return unix.Stat(proc.Path(p.pid, "root")+path, &now) == nil && now.Ino == st.Ino && now.Dev == st.Dev
}

// lost records an open file whose name was deleted.
func (l *inspection) lost(p *process, link, path string, st unix.Stat_t) {
	id := inode{st.Dev, st.Ino}
	if l.deletedIno[id] || st.Mode&unix.S_IFMT == unix.S_IFDIR {
		return
	}
	l.deletedIno[id] = true
	f := file{owner: p.has(""), path: path, size: st.Blocks * 512} // CRIU counts and writes no holes
	_, f.carried = volumeOf(l.spec, path)
	f.carried = f.carried || l.sandbox.Carries(path) || l.seen.memory.has(st) || isOn(link, unix.TMPFS_MAGIC) && l.comesAlong(link, path)
	if mount, _ := mountID(link); l.seen.seated {
		f.sealed = !l.sandbox.MayWrite(path, mount)
	}
	f.inPoints = !f.carried && !l.hasOwnMounts() && programs.Is(path, st.Mode, st.Size)
	if st.Nlink == 0 {
		l.seen.deleted = append(l.seen.deleted, f)
	} else {
		l.seen.unlinked = append(l.seen.unlinked, f)
	}
}

// comesAlong reports whether the target need not have a file: it is on a volume that is carried, CRIU carries it with a
// mount of the tree's own, or the kernel makes it.
func (l *inspection) comesAlong(link, path string) bool {
	if l.container != nil {
		return l.hostPath(path) == ""
	}
	if v, ok := volumeOf(l.spec, path); ok {
		return !v.Shared
	}
	if l.sandbox.Carries(path) {
		return true
	}
	var fs unix.Statfs_t
	if unix.Statfs(link, &fs) != nil {
		return true // gone
	}
	switch uint32(fs.Type) {
	case unix.PROC_SUPER_MAGIC, unix.SYSFS_MAGIC, unix.DEVPTS_SUPER_MAGIC, unix.CGROUP2_SUPER_MAGIC, unix.CGROUP_SUPER_MAGIC,
		unix.NSFS_MAGIC, mqueue.Magic, unix.DEBUGFS_MAGIC, unix.TRACEFS_MAGIC, unix.SECURITYFS_MAGIC, unix.BPF_FS_MAGIC:
		return true
	case unix.TMPFS_MAGIC:
		return l.hasOwnMounts() && !onRoot(link, l.procs[0].pid) && !l.onHost(link)
	}
	// A started tree's output is mounted below its /dev and carried.
	return l.spec.Traits().Sandboxed && strings.HasPrefix(path, "/dev/")
}

// isOn reports whether a file is on a file system of that type.
func isOn(link string, magic uint32) bool {
	var fs unix.Statfs_t
	return unix.Statfs(link, &fs) == nil && uint32(fs.Type) == magic
}

// onRoot reports whether a file is on the file system of the tree's root, which drover mounts and does not carry.
func onRoot(link string, root int) bool {
	var a, b unix.Stat_t
	return unix.Stat(link, &a) == nil && unix.Stat(proc.Path(root, "root"), &b) == nil && a.Dev == b.Dev
}

func (l *inspection) workingDirectory(p *process) {
	link := proc.Path(p.pid, "cwd")
	path, err := os.Readlink(link)
	var st unix.Stat_t
	if err == nil && unix.Stat(link, &st) == nil {
		l.file(p, link, path, st, opening{})
	}
}

// volumeOf returns the innermost volume that contains a path of the tree.
func volumeOf(spec workload.Spec, path string) (v workload.Volume, ok bool) {
	for _, each := range spec.Volumes {
		if (path == each.Inside || strings.HasPrefix(path, each.Inside+"/") || inFamily(each, path)) && len(each.Inside) > len(v.Inside) {
			v, ok = each, true
		}
	}
	return v, ok
}

// weigh returns the bytes to copy for each volume, by directory. Holes do not count, and hard links count once.
func weigh(ctx context.Context, spec workload.Spec) (map[string]int64, error) {
	weights := map[string]int64{}
	for _, v := range spec.Volumes {
		if v.Shared || volumes.IsInner(v, spec.Volumes) {
			continue
		}
		counted := map[inode]bool{}
		add := func(path string, d fs.DirEntry, err error) error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			var st unix.Stat_t
			if err != nil || !d.Type().IsRegular() || unix.Lstat(path, &st) != nil {
				return nil //nolint:nilerr // what cannot be read now is found when it is carried
			}
			if counted[inode{st.Dev, st.Ino}] {
				return nil
			}
			if st.Nlink > 1 {
				counted[inode{st.Dev, st.Ino}] = true
			}
			weights[v.Host] += min(st.Size, st.Blocks*512)
			return nil
		}
		for _, member := range volumes.Members(v.Host) {
			if err := filepath.WalkDir(member, add); err != nil {
				return nil, errs.Wrap(err, "add up volume %s", v.Host)
			}
		}
	}
	return weights, nil
}
