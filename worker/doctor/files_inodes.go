package doctor

import (
	"drover/worker/doctor/check"
	"drover/worker/tree/settings"
)

// checkInodes refuses a live move of a program whose sessions rely on inode numbers. A restore point is fine, because a
// recovery ends all sessions.
func checkInodes(tree *check.Tree) {
	harm := settings.InodeHarm(tree.Pids())
	if harm == "" {
		return
	}
	f := &tree.Findings
	f.Refuse("files", "move it with --fallback cold, which makes its clients connect again", "%s", harm)
	f.List[len(f.List)-1].InPoints = true
}
