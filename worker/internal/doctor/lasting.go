package doctor

import (
	"context"
	"slices"
	"time"

	"drover/internal/wait"
)

// Many states that CRIU cannot dump are normal for a moment, such as a shell in vfork. The survey only suspects them,
// and they become findings if they are still there after lastsFor.
const (
	lastsFor  = 3 * time.Second
	firstRest = 5 * time.Millisecond
)

// hindrance is a kind of state that CRIU cannot dump.
type hindrance struct {
	check  string
	detail string // what the process does; owner.what follows it
	fix    string
}

// suspect is a hindrance that a process was seen to have.
type suspect struct {
	*hindrance
	owner
	lasts func() bool // whether it still has the very same
}

// mostSuspects bounds the suspects of one kind.
const mostSuspects = 64

func (l *inspection) suspect(h *hindrance, o owner, lasts func() bool) {
	if l.suspected[h]++; l.suspected[h] <= mostSuspects {
		l.suspects = append(l.suspects, suspect{h, o, lasts})
	}
}

// recurs is the test of a suspect that a busy program ends and begins again and again. It lasts while it is found more
// often than not: a few dumps are then unlikely to meet a moment without it.
func recurs(found func() bool) (lasts func() bool) {
	lead := 3
	return func() bool {
		if found() {
			lead++
		} else {
			lead--
		}
		return lead > 0
	}
}

// now returns the processes that the tree has by now. A tree that is gone has none.
func (l *inspection) now() []process {
	procs, _ := treeOf(l.procs[0].pid)
	return procs
}

// lasting adds a finding for each kind of hindrance that lasts. It waits only while there is a suspect.
func (l *inspection) lasting(ctx context.Context) error {
	l.suspectSessions()
	l.suspectSharing()
	end := time.Now().Add(lastsFor)
	for rest := firstRest; ; rest = wait.Backoff(rest, firstRest, lastsFor/10) {
		over := time.Now().After(end)
		l.suspects = slices.DeleteFunc(l.suspects, func(s suspect) bool { return !s.lasts() })
		if over || len(l.suspects) == 0 {
			break
		}
		if !wait.Sleep(ctx, rest) {
			return ctx.Err()
		}
	}
	f := &findings{host: l.inv.Host, list: l.inv.Findings}
	told := map[*hindrance]bool{}
	for _, s := range l.suspects {
		if !told[s.hindrance] {
			f.no(s.check, s.fix, "process %s %s%s", s.owner, s.detail, s.what)
		}
		told[s.hindrance] = true
	}
	l.inv.Findings = f.list
	return nil
}
