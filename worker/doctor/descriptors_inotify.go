package doctor

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/taskstate"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
	"drover/worker/doctor/check"
)

var unreadEvents = &check.Blocker{
	Check:  "inotify",
	Detail: "does not read its inotify events, which a move would lose",
	Fix:    "try again when it has read them",
}

// NoteInotify handles an inotify descriptor with queued events, which a dump loses. They block the move while they stay
// unread. If the instance also reports reads, drover's own reads may cause them, so the operator may accept their loss.
func (src *anonymousFiles) NoteInotify(p *check.Process, fd string) {
	number, _ := strconv.Atoi(fd)
	switch waits := func() bool { return taskstate.HasUnreadEvents(p.Pid, number) }; {
	case !waits():
	case taskstate.SeesReads(p.Pid, number):
		src.droppedEvents = append(src.droppedEvents, p.Owns(""))
	default:
		src.tree.Suspects.Add(unreadEvents, p.Owns(""), waits)
	}
}

// CheckDroppedEvents refuses to lose queued inotify events.
func (src *anonymousFiles) CheckDroppedEvents(f *check.Findings) {
	if len(src.droppedEvents) > 0 {
		f.Undecided("inotify", "inotify:"+src.droppedEvents[0].Comm, "move it when it has read them, if they matter",
			"process %s has inotify events that it has not read, and loses them; drover's own reads of its files may be among them", src.droppedEvents[0])
	}
}

// checkWatches refuses a tree with an inotify watch on an overlayfs file whose path cannot be determined.
func checkWatches(tree *check.Tree) {
	if tree.Container != nil && len(watchersOfRoot(tree)) > 0 {
		return // it is refused already
	}
	f := &tree.Findings
	for _, w := range taskstate.OnOverlays(tree.Procs[0].Pid, tree.Pids()) {
		if i := slices.IndexFunc(tree.Procs, func(p check.Process) bool { return p.Pid == w.Pid }); w.Path == "" && i >= 0 {
			f.Refuse("descriptors", "put what it watches on a volume that is not on overlayfs",
				"process %s watches a file on overlayfs that CRIU cannot find", tree.Procs[i].Owns(""))
			break
		}
	}
}

// watchersOfRoot lists the processes with an inotify watch in the container's root. CRIU reopens watched files by their
// file handles, which that overlay does not provide.
func watchersOfRoot(tree *check.Tree) (all []check.Owner) {
	var root unix.Stat_t
	if unix.Stat(proc.Path(tree.Procs[0].Pid, "root"), &root) != nil {
		return nil // it has ended
	}
	device := fmt.Sprintf(" sdev:%x mask:", unix.Major(root.Dev)<<20|unix.Minor(root.Dev))
	for _, p := range tree.Procs {
		for d := range bpf.NotConnections(p.Pid) {
			if strings.Contains(d.Object(), "notify") && strings.Contains(check.FDInfo(p.Pid, d.Name), device) {
				all = append(all, p.Owns(""))
				break
			}
		}
	}
	return all
}

// checkTailCommands reports each `tail --follow` that waits for inotify. After a dump its poll(2) returns EINTR, also
// on the source, and GNU tail exits. If tail is the root, or keeps a container's start script alive, the tree would be
// lost.
func checkTailCommands(tree *check.Tree) {
	f := &tree.Findings
	for i, p := range tree.Procs {
		if p.Comm != "tail" {
			continue
		}
		fds := bpf.NamesNotConnections(p.Pid)
		if !slices.ContainsFunc(fds, func(fd string) bool {
			kind, _ := os.Readlink(proc.Path(p.Pid, "fd/"+fd))
			return kind == "anon_inode:inotify"
		}) {
			continue
		}
		const (
			fix   = "start it as `tail ---disable-inotify`, with three dashes"
			exits = "process %s exits when a dump interrupts its wait for inotify, also if the move is rolled back"
		)
		if i == 0 || tree.Spec.IsContainer() {
			f.Refuse("processes", fix, exits, p.Owns(""))
		} else {
			f.Undecided("processes", "exits:tail", fix, exits, p.Owns(""))
		}
	}
}
