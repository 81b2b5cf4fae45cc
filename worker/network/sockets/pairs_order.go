package sockets

import (
	"context"
	"slices"
	"time"

	"drover/internal/wait"
)

// acceptTime bounds how long clients stand still while their servers accept connections.
const acceptTime = 250 * time.Millisecond

// FreezeOrder decides which members of a set freeze before the others, so that a busy server can empty its backlog. Members
// that have passed the same snapshots to Learn get the same order. The zero value lets all freeze at once.
type FreezeOrder struct {
	noted []waiting
	netns string
}

// Learn notes the connections that were not accepted.
func (o *FreezeOrder) Learn(s *PairSight) {
	o.netns = s.netns
	for _, w := range s.waiting {
		if !slices.Contains(o.noted, w) {
			o.noted = append(o.noted, w)
		}
	}
}

// Staged reports whether some members have to wait.
func (o *FreezeOrder) Staged() bool { return len(o.noted) > 0 }

// First reports whether a tree freezes before the others: it was the client of an unaccepted connection, and the server
// of none. All other trees keep running, because a server may need any of them.
func (o *FreezeOrder) First(tree string) bool {
	return slices.ContainsFunc(o.noted, func(w waiting) bool { return w.client == tree }) &&
		!slices.ContainsFunc(o.noted, func(w waiting) bool { return w.server == tree })
}

// AwaitAccepted waits at most acceptTime until the listeners that Learn has noted have empty backlogs.
func (o *FreezeOrder) AwaitAccepted(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, acceptTime)
	defer cancel()
	wait.Until(ctx, time.Millisecond, func() bool {
		now, _ := list(o.netns) // the inspection of the frozen trees decides
		return !slices.ContainsFunc(o.noted, func(w waiting) bool { return len(now[w.listener].Waiting) > 0 })
	})
}
