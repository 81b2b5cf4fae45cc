package doctor

import (
	"strings"

	"drover/worker/doctor/check"
)

// ipcSource collects the facts about a tree's shared memory, message queues and semaphores on its current host.
type ipcSource struct {
	tree       *check.Tree
	shm        []check.Owner // mappings of System V segments
	openQueues []openQueue
	memory     hostMemory // set by InspectHostMemory
	objects    ipcState   // set by InspectObjects
}

// newIPCSource returns an empty ipcSource for a tree.
func newIPCSource(tree *check.Tree) *ipcSource { return &ipcSource{tree: tree} }

// NoteSegment records a mapping of a System V segment. path is its name in /proc/PID/maps.
func (src *ipcSource) NoteSegment(p *check.Process, path string) {
	src.shm = append(src.shm, p.Owns(strings.TrimSuffix(path, check.DeletedMark)))
}

// NoteQueue records a descriptor of a POSIX message queue. link is the descriptor's path in /proc, and path its target.
func (src *ipcSource) NoteQueue(p *check.Process, link, path string) {
	src.openQueues = append(src.openQueues, openQueue{p.Owns(strings.TrimSuffix(path, check.DeletedMark)), link})
}
