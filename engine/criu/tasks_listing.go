package criu

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"drover/engine/tasks"
)

// taskListings answers CRIU's listings of /proc/PID/task, from which it learns of threads and children.
//
// CRIU takes the number at the start of each name for a thread, and reads its children from task/NAME/children (parse_threads
// and parse_children in criu/proc_parse.c). So the name of a thread with hidden children goes on as a path, to a directory in
// CRIU's working directory that has another such file.
type taskListings struct {
	names    map[int][]string // by the pid that CRIU sees
	listed   map[int]int      // how many of them CRIU has got of each listing that it has begun
	children string           // the directory with those directories
}

const childrenDirectory = "drover-children"

// newTaskListings prepares the listings of a choice. inside says that CRIU is in the tree's pid namespace.
func newTaskListings(images string, choice *tasks.Choice, inside bool) (l *taskListings, err error) {
	seen := func(id tasks.ID) int {
		if inside {
			return id.Inner
		}
		return id.OnHost
	}
	l = &taskListings{map[int][]string{}, map[int]int{}, filepath.Join(images, childrenDirectory)}
	for _, f := range choice.Families {
		for _, t := range f.Shown {
			name := strconv.Itoa(seen(t.ID))
			if f.HasForks() {
				var text []byte
				for _, child := range t.Children {
					text = fmt.Append(text, seen(child), " ")
				}
				dir := filepath.Join(l.children, name)
				err = errors.Join(err, os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "children"), text, 0o600))
				name += "/../../../self/cwd/" + childrenDirectory + "/" + name
			}
			l.names[seen(f.ID)] = append(l.names[seen(f.ID)], name)
		}
	}
	return l, err
}

// remove removes the files, which CRIU needs only while it stops the tree. l may be nil.
func (l *taskListings) remove() error {
	if l == nil {
		return nil
	}
	return os.RemoveAll(l.children)
}

// list answers getdents64 for the threads of a process, as hiddenFiles.list does for its descriptors.
func (h *hiddenTasks) list(pid, size int) (entries []byte, ok bool) {
	if h == nil {
		return nil, false
	}
	l := h.listings.Load()
	if l == nil || l.names[pid] == nil {
		return nil, false
	}
	const directory = 4 // DT_DIR
	for _, name := range l.names[pid][l.listed[pid]:] {
		more := appendEntry(entries, l.listed[pid], directory, name)
		if len(more) > size {
			break
		}
		entries = more
		l.listed[pid]++
	}
	if len(entries) == 0 {
		delete(l.listed, pid)
	}
	return entries, true
}
