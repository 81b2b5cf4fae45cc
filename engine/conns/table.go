package conns

import (
	"fmt"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
)

// table is what one pass has found in the descriptors of a process.
type table struct {
	pid     int
	files   []file
	index   []int32  // by descriptor, 1 more than its index in files; made by at
	classes []string // the different options of its quiet connections; see fields.appendOptions
}

// file is one descriptor.
type file struct {
	fd       int
	id       uint64 // of the open file
	inode    uint64
	marks    image.Marks
	watchers int // see fields.watchersOf
	watched  int // by the epoll files that are carried; set by table.epolls

	isSocket, isEpoll bool // isEpoll only for a plain one
	isQuiet           bool
	isShared          bool // something else refers to the open file too, perhaps only for a moment
	state             image.TCPState
	class             int
}

// readTable reads the descriptors of a process. network is the inode of the tree's network namespace.
func (k *kernel) readTable(pid int, network uint64) (*table, error) {
	t := &table{pid: pid, files: make([]file, 0, proc.AboutDescriptors(pid))}
	classes := map[string]int{}
	var options []byte
	err := k.Each(pid, func(r bpf.Record) {
		f := file{
			fd: r.FD(), id: r.Root(), inode: k.Number.Of(r), marks: k.marksOf(r), watchers: k.watchersOf(r), isSocket: k.Is(r),
			isEpoll: k.operations.Of(r) == k.epoll && k.isPlain(r), isQuiet: k.isQuiet(r, network), isShared: k.refs.Of(r) != k.oneRef,
		}
		if f.isQuiet {
			options = k.appendOptions(options[:0], r)
			class, known := classes[string(options)]
			if !known {
				class = len(t.classes)
				classes[string(options)], t.classes = class, append(t.classes, string(options))
			}
			f.state, f.class = k.stateOf(r), class
		}
		t.files = append(t.files, f)
	})
	return t, err
}

// at returns the descriptor with a number, or nil.
func (t *table) at(fd int) *file {
	if t.index == nil {
		t.index = make([]int32, t.files[len(t.files)-1].fd+1)
		for i := range t.files {
			t.index[t.files[i].fd] = int32(i + 1)
		}
	}
	if fd < 0 || fd >= len(t.index) || t.index[fd] == 0 {
		return nil
	}
	return &t.files[t.index[fd]-1]
}

// count returns the number of descriptors that is chooses.
func (t *table) count(is func(*file) bool) (n int) {
	for i := range t.files {
		if is(&t.files[i]) {
			n++
		}
	}
	return n
}

// connections describes the chosen quiet connections. It reads the options from one socket of each class, and leaves out
// a socket that is gone.
func (t *table) connections(chosen func(*file) bool, options *optionLists) ([]image.CarriedConnection, error) {
	pidfd, err := unix.PidfdOpen(t.pid, 0)
	if err != nil {
		return nil, fmt.Errorf("open pid %d: %w", t.pid, err)
	}
	defer unix.Close(pidfd)
	all, lists := make([]image.CarriedConnection, 0, len(t.files)), map[int]uint32{}
	for i := range t.files {
		f := &t.files[i]
		if !chosen(f) {
			continue
		}
		list, known := lists[f.class]
		if !known {
			if list, known, err = options.read(pidfd, f, t.classes[f.class]); err != nil {
				return nil, fmt.Errorf("read the options of descriptor %d of pid %d: %w", f.fd, t.pid, err)
			}
			if !known {
				continue
			}
			lists[f.class] = list
		}
		all = append(all, image.CarriedConnection{TCPState: f.state, Inode: uint32(f.inode), FD: int32(f.fd), Options: list, Marks: f.marks, SourcePort: f.state.LocalPort})
	}
	return all, nil
}
