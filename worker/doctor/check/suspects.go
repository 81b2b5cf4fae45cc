package check

import (
	"context"
	"slices"
	"time"

	"drover/internal/wait"
)

// Many states that CRIU cannot dump are normal for a moment, such as a shell in vfork. An inspection first records them
// as suspects, and polls them at growing intervals from FirstPoll on. They become findings if they are still there
// after confirmAfter.
const (
	confirmAfter = 3 * time.Second
	FirstPoll    = 5 * time.Millisecond
)

// Blocker is a kind of state that CRIU cannot dump.
type Blocker struct {
	Check  string // the name under which the finding appears
	Detail string // the finding's text between "process N" and Owner.What
	Fix    string
	// Resettable says that --reset-connections lifts the refusal.
	Resettable bool
	// InPoints says that it is no reason to give up a host of restore points, which are tried until one succeeds.
	InPoints bool
}

// suspect is one observation of a blocker in a process.
type suspect struct {
	*Blocker
	Owner
	persists func() bool // reports whether the same state is still there
}

// maxSuspects bounds the suspects of one kind.
const maxSuspects = 64

// Suspects collects the blockers that were observed during an inspection and may yet disappear.
type Suspects struct {
	all    []suspect
	counts map[*Blocker]int
}

// Count returns how often a blocker was added.
func (list *Suspects) Count(b *Blocker) int { return list.counts[b] }

// Add records that a process is in a blocking state. Confirm calls persists to learn whether it still is.
func (list *Suspects) Add(h *Blocker, o Owner, persists func() bool) {
	if list.counts[h]++; list.counts[h] <= maxSuspects {
		list.all = append(list.all, suspect{h, o, persists})
	}
}

// Recurs returns a test for Suspects.Add, for a state that a busy program enters and leaves all the time. The state
// counts as persistent while found is true more often than not: a few attempts to dump are then unlikely to hit a
// moment without it.
func Recurs(found func() bool) (persists func() bool) {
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

// Confirm polls the suspects, and adds one refusal for each kind of blocker that persists. It returns as soon as no
// suspect is left.
func (list *Suspects) Confirm(ctx context.Context, f *Findings) error {
	end := time.Now().Add(confirmAfter)
	for rest := FirstPoll; ; rest = wait.Backoff(rest, FirstPoll, confirmAfter/10) {
		over := time.Now().After(end)
		list.all = slices.DeleteFunc(list.all, func(s suspect) bool { return !s.persists() })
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
			f.List[len(f.List)-1].Resettable = s.Resettable
			f.List[len(f.List)-1].InPoints = s.InPoints
		}
		told[s.Blocker] = true
	}
	return nil
}
