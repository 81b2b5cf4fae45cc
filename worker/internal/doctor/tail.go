package doctor

import (
	"os"
	"slices"

	"drover/internal/linux/proc"
)

// tails reports each `tail --follow` that waits for inotify. After a dump its poll(2) returns EINTR, also on the
// source, and GNU tail exits. If tail is the root, or keeps a container's start script alive, the tree would be lost.
func (l *inspection) tails() {
	f := &findings{host: l.inv.Host, list: l.inv.Findings}
	for i, p := range l.procs {
		if p.comm != "tail" {
			continue
		}
		fds, _ := proc.DescriptorNames(p.pid) // one that has ended has none
		if !slices.ContainsFunc(fds, func(fd string) bool {
			kind, _ := os.Readlink(proc.Path(p.pid, "fd/"+fd))
			return kind == "anon_inode:inotify"
		}) {
			continue
		}
		say := f.warn
		if i == 0 || l.spec.Traits().Container {
			say = f.no
		}
		say("processes", "start it as `tail ---disable-inotify`, with three dashes",
			"process %s exits when a dump interrupts its wait for inotify, also if the move is rolled back", p.has(""))
	}
	l.inv.Findings = f.list
}
