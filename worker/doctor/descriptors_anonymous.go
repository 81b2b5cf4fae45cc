package doctor

import (
	"slices"
	"strings"

	"drover/engine/iouring"
	"drover/worker/doctor/check"
)

// anonymousFiles collects the facts about a tree's anonymous inodes: kernel objects without a path, such as an io_uring or
// an inotify instance.
type anonymousFiles struct {
	tree          *check.Tree
	undumpable    []check.Owner // the objects that CRIU cannot dump; What is the type, such as "userfaultfd"
	rings         []check.Owner // the io_uring instances that cannot move; What is the reason
	withRings     []int         // the processes that have an io_uring open or mapped
	droppedEvents []check.Owner // processes with unread events in an inotify instance that also reports reads
}

// newAnonymous returns an empty collection for a tree.
func newAnonymous(tree *check.Tree) *anonymousFiles { return &anonymousFiles{tree: tree} }

// dumpable lists the types of anonymous inode that CRIU can dump.
var dumpable = []string{"eventfd", "eventpoll", "inotify", "signalfd", "timerfd", "fanotify", "pidfd", "bpf-map"}

// anonymousFixes has the advice for each type of anonymous inode that CRIU cannot dump.
var anonymousFixes = map[string]string{
	"userfaultfd": "keep it from using userfaultfd",
	"perf_event":  "stop profiling it",
	"kvm-vm":      "move the virtual machine by its own means",
	"secretmem":   "keep it from using memfd_secret",
}

// Note records an anonymous inode if CRIU cannot dump it. path is its name in /proc, such as "anon_inode:[eventfd]",
// or just its type.
func (src *anonymousFiles) Note(p *check.Process, path string) {
	name := strings.Trim(strings.TrimPrefix(path, "anon_inode:"), "[]")
	if path == iouring.Name {
		src.withRings = slices.Compact(append(src.withRings, p.Pid))
	} else if !slices.Contains(dumpable, name) {
		src.undumpable = append(src.undumpable, p.Owns(name))
	}
}

// Check refuses each type of anonymous inode that CRIU cannot dump.
func (src *anonymousFiles) Check(f *check.Findings) {
	src.checkRings(f)
	f.RefuseEach("descriptors", src.undumpable, anonymousFixes, "close it before the move", "%s cannot be dumped: %s")
}
