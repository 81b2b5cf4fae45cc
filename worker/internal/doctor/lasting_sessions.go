package doctor

import "slices"

var lostSession = &hindrance{"session", "is in a session that CRIU cannot rebuild, because none of its ancestors leads it",
	"start it with setsid, or end it"}

// suspectSessions looks for processes that a restore could not put back into their sessions.
func (l *inspection) suspectSessions() {
	if p, found := l.inLostSession(); found {
		l.suspect(lostSession, p.has(""), func() bool {
			now, _ := treeOf(l.procs[0].pid) // a tree that is gone has no sessions
			return misplaced(now) != 0
		})
	}
}

func (l *inspection) inLostSession() (*process, bool) {
	pid := misplaced(l.procs)
	if i := slices.IndexFunc(l.procs, func(p process) bool { return p.pid == pid }); i >= 0 {
		return &l.procs[i], true
	}
	return nil, false
}

// misplaced returns a process that CRIU would restore in another session than its own, or 0. procs begin with the root,
// and parents precede their children.
//
// A process can only lead a session or inherit it. CRIU forks a child either before or after its parent's setsid.
// Only for the root's children does it go further: it forks them from their session's leader or, if that has ended,
// from a stand-in (prepare_pstree_ids in criu/pstree.c).
func misplaced(procs []process) int {
	byPid := map[int]process{}
	for _, p := range procs {
		byPid[p.pid] = p
	}
	born := map[int]int{} // the session in which a process must be forked, for the sake of a descendant
	for _, p := range procs[min(1, len(procs)):] {
		root := procs[0]
		if p.session == p.pid || p.session == byPid[p.parent].session || p.parent == root.pid {
			continue
		}
		at := byPid[p.parent]
		for steps := 0; at.pid != p.session; steps++ {
			session, known := born[at.pid]
			leads := at.session == at.pid
			if at.pid == root.pid || steps > len(procs) || known && session != p.session || !leads && at.session != p.session {
				return p.pid
			}
			born[at.pid] = p.session
			if leader, lives := byPid[at.session]; at.parent == root.pid && !leads && lives {
				at = leader
			} else {
				at = byPid[at.parent]
			}
		}
	}
	return 0
}
