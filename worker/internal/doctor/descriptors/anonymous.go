package descriptors

import (
	"slices"
	"strings"

	"drover/worker/internal/doctor/base"
)

// Anonymous collects the facts about a tree's anonymous inodes: kernel objects without a path, such as an io_uring or
// an inotify instance.
type Anonymous struct {
	Undumpable []base.Owner // the objects that CRIU cannot dump; What is the type, such as "io_uring"

	tree          *base.Tree
	droppedEvents []base.Owner // processes with unread events in an inotify instance that also reports reads
}

// NewAnonymous returns an empty collection for a tree.
func NewAnonymous(tree *base.Tree) *Anonymous { return &Anonymous{tree: tree} }

// dumpable lists the types of anonymous inode that CRIU can dump.
var dumpable = []string{"eventfd", "eventpoll", "inotify", "signalfd", "timerfd", "fanotify", "pidfd", "bpf-map"}

// anonymousFixes has the advice for each type of anonymous inode that CRIU cannot dump.
var anonymousFixes = map[string]string{
	"io_uring":    "start it with `drover run NAME -- COMMAND`, without --io-uring; else keep it from using io_uring by innodb_use_native_aio=0 for MariaDB, sysctl kernel.io_uring_disabled=2 or a seccomp filter; or move it with --mode cold",
	"userfaultfd": "keep it from using userfaultfd",
	"perf_event":  "stop profiling it",
	"kvm-vm":      "move the virtual machine by its own means",
	"secretmem":   "keep it from using memfd_secret",
}

// Note records an anonymous inode if CRIU cannot dump it. path is its name in /proc, such as "anon_inode:[io_uring]",
// or just its type.
func (src *Anonymous) Note(p *base.Process, path string) {
	name := strings.Trim(strings.TrimPrefix(path, "anon_inode:"), "[]")
	if !slices.Contains(dumpable, name) {
		src.Undumpable = append(src.Undumpable, p.Owns(name))
	}
}

// Check refuses each type of anonymous inode that CRIU cannot dump.
func (src *Anonymous) Check(f *base.Findings) {
	f.RefuseEach("descriptors", src.Undumpable, anonymousFixes, "close it before the move", "%s cannot be dumped: %s")
}
