package shm

import (
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
	"drover/internal/linux/sysv"
	"drover/internal/model/workload"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
)

// files.go and files_staging.go handle the files that a tree keeps among other programs' in two directories of its host:
// shared memory in /dev/shm, and a JVM's counters in /tmp. Of finds them. They are copied like a volume into a Staging,
// which then links them to their final paths.

// Dir is the directory of shm_open(3) and sem_open(3).
const Dir = "/dev/shm"

// places are the directories, in the order of their numbers from files.HostShm on.
var places = []string{Dir, "/tmp"}

// ID identifies a file on its host.
type ID struct {
	Device uint64 `json:"device"`
	Inode  uint64 `json:"inode"`
}

// File is one name of a file.
type File struct {
	Path string `json:"path"`
	ID
	Bytes int64  `json:"-"`
	Owner uint32 `json:"-"`
}

// IsCounters reports whether a path names a JVM's performance counters (hsperfdata). Other processes only read such
// files, and remove any that no JVM is using.
func IsCounters(file string) bool {
	return strings.HasPrefix(file, volumes.JavaCounters) && path.Dir(path.Dir(file)) == "/tmp"
}

// isSharedMemory reports whether this package handles a path: a clean UTF-8 path of a file directly in /dev/shm, or of
// a JVM's counters.
func isSharedMemory(file string) bool {
	return file == path.Clean(file) && utf8.ValidString(file) && (path.Dir(file) == Dir || IsCounters(file))
}

// fileAt describes the regular file at a path.
func fileAt(file string) (f File, ok bool) {
	var st unix.Stat_t
	if unix.Lstat(file, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return f, false
	}
	return File{file, ID{st.Dev, st.Ino}, st.Blocks * 512, st.Uid}, true
}

// inMemory lists the regular files in Dir.
func inMemory() (all []File) {
	entries, _ := os.ReadDir(Dir) // a host may lack it
	for _, e := range entries {
		if f, ok := fileAt(path.Join(Dir, e.Name())); ok && isSharedMemory(f.Path) {
			all = append(all, f)
		}
	}
	return all
}

// filesOf returns the files outside a workload's volumes that its processes have mapped or open for writing, and that belong to
// one of their users. It adds the segments that a PostgreSQL has, but has not mapped.
func filesOf(spec workload.Spec, pids []int) []File {
	s := search{pids: pids, written: map[ID]bool{}, users: map[uint32]bool{}, named: map[string]File{}}
	for _, f := range inMemory() {
		s.named[f.Path] = f
	}
	s.mappings()
	s.dynamicSegments()
	s.descriptors()
	maps.DeleteFunc(s.named, func(_ string, f File) bool { return !s.written[f.ID] || !s.isUser(f.Owner) || f.inVolume(spec) })
	return slices.SortedFunc(maps.Values(s.named), func(a, b File) int { return strings.Compare(a.Path, b.Path) })
}

// Closed returns the files in Dir that the processes may have made, and that nobody has open: those of their users,
// other than root. moving is the result of filesOf.
func Closed(spec workload.Spec, pids []int, moving []File) ([]File, error) {
	s := search{pids: pids, users: map[uint32]bool{0: false}}
	isMoving := func(f File) bool { return slices.ContainsFunc(moving, func(m File) bool { return m.ID == f.ID }) }
	all := slices.DeleteFunc(inMemory(), func(f File) bool { return !s.isUser(f.Owner) || isMoving(f) || f.inVolume(spec) })
	users, err := Users(all, func(int) bool { return true })
	return slices.DeleteFunc(all, func(f File) bool { return users[f.ID] != 0 }), err
}

func (f File) inVolume(spec workload.Spec) bool {
	return slices.ContainsFunc(spec.Volumes, func(v workload.Volume) bool { return mounts.Below(v.Inside, f.Path) })
}

// search is one run of filesOf.
type search struct {
	pids    []int
	named   map[string]File // the candidates
	written map[ID]bool
	users   map[uint32]bool // caches the results of isUser
}

func (s *search) isUser(uid uint32) bool {
	is, known := s.users[uid]
	if !known {
		word := strconv.FormatUint(uint64(uid), 10)
		is = slices.ContainsFunc(s.pids, func(pid int) bool { return slices.Contains(proc.StatusHead(pid).Words("Uid"), word) })
		s.users[uid] = is
	}
	return is
}

func (s *search) mappings() {
	for _, pid := range s.pids {
		_ = proc.EachSharedMapping(pid, func(m proc.Mapping) { // it may have ended
			counters := IsCounters(m.Path) && isSharedMemory(m.Path)
			if !m.WritesFile() || !counters && !strings.HasPrefix(m.Path, Dir+"/") {
				return
			}
			if f, known := s.named[m.Path]; known && f.ID == (ID{m.Device, m.Inode}) {
				s.written[f.ID] = true
				return
			}
			var st unix.Stat_t // an overlay has other numbers than its mappings show
			if unix.Stat(proc.Path(pid, "map_files/"+m.Span()), &st) != nil {
				return
			}
			s.written[ID{st.Dev, st.Ino}] = true
			if f, ok := fileAt(m.Path); ok && counters {
				s.named[f.Path] = f
			}
		})
	}
}

func (s *search) dynamicSegments() {
	prefix := path.Join(Dir, sysv.FilePrefix)
	var handles []uint32
	for _, f := range s.named {
		if s.written[f.ID] && strings.HasPrefix(f.Path, prefix) {
			handles = append(handles, handlesIn(f.Path)...)
		}
	}
	for _, h := range handles {
		if f, has := s.named[prefix+strconv.FormatUint(uint64(h), 10)]; has {
			s.written[f.ID] = true
		}
	}
}

func handlesIn(file string) []uint32 {
	f, err := os.OpenFile(file, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil // removed meanwhile
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil
	}
	return sysv.PostgresHandles(f, info.Size())
}

// descriptors marks the candidates that the tree has open for writing. It runs while the tree is frozen, so it reads
// the descriptors only if an unmarked candidate belongs to one of the tree's users.
func (s *search) descriptors() {
	open := map[ID]bool{}
	for _, f := range s.named {
		if !s.written[f.ID] && s.isUser(f.Owner) {
			open[f.ID] = true
		}
	}
	if len(open) == 0 {
		return
	}
	for d := range bpf.NotConnections(s.pids...) {
		if id := idOf(d); open[id] && proc.FDInfo(d.Pid, d.FD).OpenFlags()&unix.O_ACCMODE != unix.O_RDONLY {
			s.written[id] = true
		}
	}
}

// idOf identifies a descriptor's file. It does not wait for the server of a network file system.
func idOf(d proc.Descriptor) ID {
	var st unix.Statx_t
	if unix.Statx(d.Dir, d.Name, unix.AT_STATX_DONT_SYNC, unix.STATX_INO, &st) != nil {
		return ID{}
	}
	return ID{unix.Mkdev(st.Dev_major, st.Dev_minor), st.Ino}
}

// Users maps each of the files that is in use to one process that has it mapped or open. which selects the processes to
// search.
func Users(all []File, which func(pid int) bool) (map[ID]int, error) {
	if len(all) == 0 {
		return map[ID]int{}, nil
	}
	users, asked, byPath := map[ID]int{}, map[ID]bool{}, map[string]ID{}
	for _, f := range all {
		asked[f.ID], byPath[f.Path] = true, f.ID
	}
	pids, err := proc.All()
	for _, pid := range slices.DeleteFunc(pids, func(pid int) bool { return !which(pid) }) {
		_ = proc.EachMapping(pid, func(m proc.Mapping) { // it may have ended
			id, st := ID{m.Device, m.Inode}, unix.Stat_t{}
			if _, named := byPath[m.Path]; named && unix.Stat(proc.Path(pid, "map_files/"+m.Span()), &st) == nil {
				id = ID{st.Dev, st.Ino}
			}
			if asked[id] {
				users[id] = pid
			}
		})
		for d := range bpf.NotConnections(pid) {
			if id := idOf(d); asked[id] {
				users[id] = pid
			}
		}
	}
	return users, err
}

// Dirs returns the directories from which the files are sent. They skip all else.
func Dirs(all []File) (list files.List) {
	for i, place := range places {
		sent := map[string]bool{".": true}
		for _, f := range all {
			if name, below := strings.CutPrefix(f.Path, place+"/"); below {
				sent[name], sent[path.Dir(name)] = true, true
			}
		}
		if len(sent) > 1 {
			skip := func(name string) bool { return !sent[name] }
			list = append(list, files.Dir{Number: files.HostShm + i, Inside: place, Host: place, Skip: skip, Picked: true})
		}
	}
	return list
}
