package base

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
	FirstRest = 5 * time.Millisecond
)

// Blocker is a kind of state that CRIU cannot dump.
type Blocker struct {
	Check  string
	Detail string // what the process does; owner.what follows it
	Fix    string
}

// suspect is a hindrance that a process was seen to have.
type suspect struct {
	*Blocker
	Owner
	lasts func() bool // whether it still has the very same
}

// mostSuspects bounds the suspects of one kind.
const mostSuspects = 64

// Suspects collects the blockers that were observed during an inspection and may yet disappear.
type Suspects struct {
	all    []suspect
	counts map[*Blocker]int
}

// Count returns how often a blocker was added.
func (list *Suspects) Count(b *Blocker) int { return list.counts[b] }

func (list *Suspects) Add(h *Blocker, o Owner, lasts func() bool) {
	if list.counts[h]++; list.counts[h] <= mostSuspects {
		list.all = append(list.all, suspect{h, o, lasts})
	}
}

// Recurs is the test of a suspect that a busy program ends and begins again and again. It lasts while it is found more
// often than not: a few dumps are then unlikely to meet a moment without it.
func Recurs(found func() bool) (lasts func() bool) {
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

// Confirm adds a finding for each kind of hindrance that lasts. It waits only while there is a suspect.
func (list *Suspects) Confirm(ctx context.Context, f *Findings) error {
	end := time.Now().Add(lastsFor)
	for rest := FirstRest; ; rest = wait.Backoff(rest, FirstRest, lastsFor/10) {
		over := time.Now().After(end)
		list.all = slices.DeleteFunc(list.all, func(s suspect) bool { return !s.lasts() })
		if over || len(list.all) == 0 {
			break
		}
		if !wait.Sleep(ctx, rest) {
			return ctx.Err()
		}
	}
	told := map[*Blocker]bool{}
	for _, s := range list.all {
		if !told[s.Blocker] {
			f.Refuse(s.Check, s.Fix, "process %s %s%s", s.Owner, s.Detail, s.What)
		}
		told[s.Blocker] = true
	}
	return nil
}
