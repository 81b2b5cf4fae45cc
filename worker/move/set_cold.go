package move

import (
	"context"
	"strconv"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
	"drover/worker/move/rules"
)

// In a cold move of a set, clients stop before their servers and start after them; see workerapi.MoveOptions.Rank.
//
// One member's failed start takes all back to the source's files, so no member may have served by then. A member can give
// up only until its journal has WriteServes. Therefore no barrier falls until the journal has that for every member.

// stoppedAbove returns the barrier that is passed when all members of a higher rank have stopped.
func stoppedAbove(rank int) barrier.Point {
	return barrier.Point("stopped above " + strconv.Itoa(rank))
}

// stopInOrder calls stop once the tree's clients in the set have stopped.
func (set *sourceSet) stopInOrder(ctx context.Context, stop func() error) error {
	own := set.s.req.Options.Rank
	set.reachStopsFrom(own)
	if err := set.wait(ctx, stoppedAbove(own)); err != nil {
		set.awaitVerdict(ctx)
		return err
	}
	if err := stop(); err != nil {
		return err
	}
	set.reachStopsFrom(0)
	return nil
}

// reachStopsFrom lets the members of that rank and above stop, as far as this one is concerned.
func (set *sourceSet) reachStopsFrom(least int) {
	for rank := max(0, least); rank <= len(set.s.req.With)+1; rank++ {
		set.member.Reach(stoppedAbove(rank))
	}
}

// waitStopped waits until no other member writes to the tree's volumes any more.
func (set *sourceSet) waitStopped(ctx context.Context) error {
	if !set.sharesVolumes {
		return nil
	}
	defer set.awaitVerdict(ctx)
	if set.s.isMixed() {
		return set.wait(ctx, allDumped)
	}
	return set.wait(ctx, stoppedAbove(0))
}

// serversWithin is how long a rollback delays the start of a member for those of a lower rank.
const serversWithin = 20 * time.Second

// awaitServers waits in a rollback until those of the given members that have a lower rank run again.
func (s *source) awaitServers(ctx context.Context, members []migration.ID) {
	ctx, cancel := context.WithTimeout(ctx, serversWithin)
	defer cancel()
	for _, id := range members {
		wait.Until(ctx, membersPoll, func() bool {
			other, err := s.host.find(id)
			if err != nil || other.req.Options.Rank >= s.req.Options.Rank {
				return true
			}
			now := other.snapshot()
			return now.Returned || now.Ended()
		})
	}
}

// How far the target of a cold move has come after COMMIT. A restarted worker finds that out by repeating the program.
const (
	startProbed    = 1 + iota // the program has passed its probe
	startJournaled            // the journal has WriteServes
)

// inStep executes one of the ops that follow COMMIT by calling do, and keeps the members of a set in step. Its own errors
// make the leader deliver the verdict again, or the RECLAIM that another member's failure has brought.
func (t *target) inStep(ctx context.Context, op rules.Op, do func() error) error {
	switch {
	case len(t.req.With) == 0:
	case op == rules.Start:
		if err := t.awaitStarts(ctx, startProbed, true); err != nil {
			return err
		}
	case op == rules.Probe:
		if t.started.Load() < startProbed {
			if err := do(); err != nil {
				return err
			}
			t.started.Store(startProbed)
		}
		return t.awaitStarts(ctx, startProbed, false)
	case op == rules.Serve:
		t.started.Store(startJournaled)
		if err := t.awaitStarts(ctx, startJournaled, false); err != nil {
			return err
		}
		if t.lendsAddress() {
			t.awaitSharers(ctx)
		}
	}
	return do()
}

// awaitStarts waits until the other cold members have reached a stage; with onlyServers, just those of a lower rank.
func (t *target) awaitStarts(ctx context.Context, stage int32, onlyServers bool) error {
	for _, id := range t.coldMembers() {
		for !t.parted.Load() {
			if other, err := t.host.find(id); err == nil {
				step := other.snapshot().Step
				if step == workerapi.StepFailed || step == workerapi.StepUndone {
					return errs.New(errs.Conflict, "%s of its set has not come up", other.req.Spec.Name)
				}
				if other.started.Load() >= stage || step == workerapi.StepReleased || step == workerapi.StepDone ||
					onlyServers && other.req.Options.Rank >= t.req.Options.Rank {
					break
				}
			}
			if !wait.Sleep(ctx, membersPoll) {
				return errs.New(errs.Conflict, "it waits for migration %s of its set, whose program is still starting", id)
			}
		}
	}
	return nil
}
