package doctor

import (
	"slices"

	"drover/worker/doctor/check"
)

// lostSession is the blocker of a process that a restore could not put back into its session.
var lostSession = &check.Blocker{
	Check:  "session",
	Detail: "is in a session that CRIU cannot rebuild, because none of its ancestors leads it",
	Fix:    "start it with setsid, or end it",
}

// suspectSessions adds a suspect if a restore could not put some process back into its session.
func suspectSessions(tree *check.Tree) {
	if p, found := inLostSession(tree); found {
		tree.Suspects.Add(lostSession, p.Owns(""), func() bool {
			now, _ := check.TreeOf(tree.Procs[0].Pid) // a tree that is gone has no sessions
			return misplaced(now) != 0
		})
	}
}

// inLostSession returns a process that a restore could not put back into its session, if there is one.
func inLostSession(tree *check.Tree) (*check.Process, bool) {
	pid := misplaced(tree.Procs)
	if i := slices.IndexFunc(tree.Procs, func(p check.Process) bool { return p.Pid == pid }); i >= 0 {
		return &tree.Procs[i], true
	}
	return nil, false
}

// misplaced returns a process that CRIU would restore in another session than its own, or 0. procs begin with the root,
// and parents precede their children.
//
// A process can only lead a session or inherit it. CRIU forks a child either before or after its parent's setsid.
// Only for the root's children does it go further: it forks them from their session's leader or, if that has ended,
// from a helper process (prepare_pstree_ids in criu/pstree.c).
func misplaced(procs []check.Process) int {
	byPid := map[int]check.Process{}
	for _, p := range procs {
		byPid[p.Pid] = p
	}
	born := map[int]int{} // the session in which a process must be forked, for the sake of a descendant
	for _, p := range procs[min(1, len(procs)):] {
		root := procs[0]
		if p.Session == p.Pid || p.Session == byPid[p.Parent].Session || p.Parent == root.Pid {
			continue
		}
		at := byPid[p.Parent]
		for steps := 0; at.Pid != p.Session; steps++ {
			session, known := born[at.Pid]
			leads := at.Session == at.Pid
			if at.Pid == root.Pid || steps > len(procs) || known && session != p.Session || !leads && at.Session != p.Session {
				return p.Pid
			}
			born[at.Pid] = p.Session
			if leader, lives := byPid[at.Session]; at.Parent == root.Pid && !leads && lives {
				at = leader
			} else {
				at = byPid[at.Parent]
			}
		}
	}
	return 0
}
