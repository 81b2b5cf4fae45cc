package sysv

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// Held is a segment of a tree.
type Held struct {
	Segment
	Mappings int  // in the tree
	Huge     bool // it is mapped, and has huge pages
	pid      int
	link     string // the link in /proc/PID/map_files to one of the tree's mappings
}

// Shared reports whether a process outside the tree has the segment attached. The answer is certain only while the tree
// is frozen.
func (h Held) Shared() bool { return h.Attached > h.Mappings }

// IDOf returns the id of the segment that a mapping shows.
func IDOf(m proc.Mapping) (id int, is bool) {
	return int(m.Inode), m.Shared() && strings.HasPrefix(m.Path, "/SYSV") && strings.HasSuffix(m.Path, " (deleted)")
}

// OfTree returns the segments that these processes have attached, have created, or list as PostgreSQL's dynamic ones, and
// those whose ids are in also.
func OfTree(pids, also []int) (own []Held, err error) {
	segments, err := List()
	if err != nil || len(segments) == 0 {
		return nil, err
	}
	all := map[int]*Held{}
	for _, s := range segments {
		all[s.ID] = &Held{Segment: s}
	}
	for _, pid := range pids {
		_ = proc.EachSharedMapping(pid, func(m proc.Mapping) { // it may have ended
			if id, is := IDOf(m); is && all[id] != nil {
				if all[id].Mappings++; all[id].link == "" {
					all[id].pid, all[id].link = pid, proc.Path(pid, "map_files/"+m.Span())
				}
			}
		})
	}
	dynamic := map[int32]uint32{} // the owners, by key
	for _, h := range all {
		for _, handle := range h.readHeader() {
			dynamic[int32(handle)] = h.UID
		}
	}
	for _, s := range segments {
		owner, listed := dynamic[s.Key]
		if h := all[s.ID]; h.Mappings > 0 || slices.Contains(also, s.ID) || listed && owner == s.UID && s.Key != 0 || s.madeByOneOf(pids) {
			own = append(own, *h)
		}
	}
	return own, nil
}

// readHeader reads the head of a segment that the tree has attached, and returns the handles that it lists.
func (h *Held) readHeader() []uint32 {
	if h.link == "" {
		return nil
	}
	f, err := os.Open(h.link)
	if err != nil {
		return nil // detached meanwhile
	}
	defer f.Close()
	var fs unix.Statfs_t
	h.Huge = unix.Fstatfs(int(f.Fd()), &fs) == nil && uint32(fs.Type) == unix.HUGETLBFS_MAGIC
	h.Guard = guardOf(f, h.pid)
	return PostgresHandles(f, h.Size)
}

// madeByOneOf reports whether the segment's creator is among these processes, and not an earlier one with the same pid.
func (s Segment) madeByOneOf(pids []int) bool {
	if !slices.Contains(pids, s.Creator) {
		return false
	}
	var up unix.Timespec
	p, err := proc.Stat(s.Creator)
	if err != nil || unix.ClockGettime(unix.CLOCK_BOOTTIME, &up) != nil {
		return false
	}
	const tick = 10 * time.Millisecond
	born := time.Now().Add(time.Duration(p.Birth)*tick - time.Duration(up.Nano()))
	return s.changed >= born.Add(-tick).Unix()
}

// Open opens the segment's memory for reading. If the tree has the segment attached, Open does not attach it again,
// because PostgreSQL counts the attachments.
func (h Held) Open() (*os.File, error) {
	if h.link != "" {
		return os.Open(h.link)
	}
	return Open(h.ID, os.O_RDONLY)
}

// Open opens a segment's memory, with os.O_RDONLY or os.O_RDWR.
func Open(id, flag int) (*os.File, error) {
	memory, err := unix.SysvShmAttach(id, 0, unix.SHM_RDONLY)
	if err != nil {
		return nil, err
	}
	whole := Whole(memory)
	at := uintptr(unsafe.Pointer(&whole[0]))
	file, err := os.OpenFile(fmt.Sprintf("/proc/self/map_files/%x-%x", at, at+uintptr(len(whole))), flag, 0)
	return file, errors.Join(err, unix.SysvShmDetach(memory))
}

// Whole extends an attached segment to the end of its last page, where programs may have written too.
func Whole(memory []byte) []byte {
	page := os.Getpagesize()
	return unsafe.Slice(&memory[0], (len(memory)+page-1)/page*page)
}

// Others names the semaphore sets and message queues that one of these processes was the last to use, or that have the key
// of one of their segments. The kernel does not say more about who uses them.
func Others(pids []int, segments []Held) (names []string, err error) {
	const maxAsked = 256
	hasKey := func(key int64) bool {
		return key != 0 && slices.ContainsFunc(segments, func(h Held) bool { return h.Key == int32(key) })
	}
	sets, err1 := table("sem", 4)
	for _, set := range sets {
		used := hasKey(set[0])
		for n := int64(0); !used && n < min(set[3], maxAsked); n++ {
			last, _, e := unix.Syscall6(unix.SYS_SEMCTL, uintptr(set[1]), uintptr(n), getPid, 0, 0, 0)
			used = e == 0 && slices.Contains(pids, int(last))
		}
		if used {
			names = append(names, fmt.Sprint("semaphore set ", set[1]))
		}
	}
	queues, err2 := table("msg", 7)
	for _, q := range queues {
		if hasKey(q[0]) || slices.Contains(pids, int(q[5])) || slices.Contains(pids, int(q[6])) {
			names = append(names, fmt.Sprint("message queue ", q[1]))
		}
	}
	return names, errors.Join(err1, err2)
}
