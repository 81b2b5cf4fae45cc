package move

import (
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// minRest is the least time between the starts of two rounds while a source only waits. It is short enough to keep the
// copy fresh, long enough to cost the tree little, and long enough to measure how fast the tree writes.
const minRest = 250 * time.Millisecond

const (
	throttleStep = 20 // percent
	// maxRest caps the pause between gentle rounds, since the first round may take minutes.
	maxRest = 5 * time.Second
	// extraTries is how many extra rounds an over-budget source makes while trying to match its best prediction.
	extraTries = 4
	// negligible is the part of a blackout that is not worth another round.
	negligible = 3 * time.Millisecond
	// longBlackout is the blackout of a tree whose processes, threads or sockets take much more time than the fixed costs.
	longBlackout = 500 * time.Millisecond
	// briefWait is too short for such a tree to lose its clients, and with them its processes and sockets.
	briefWait = 10 * time.Second
	// maxClosing is the number of pages (1 GiB) above which rounds still leave the CPUs to other processes, as long as
	// each round halves what is left.
	maxClosing = 1 << 18
)

// Limits are what the user allows a source.
type Limits struct {
	Rounds   int           // before the source freezes the tree, waits or throttles it
	Downtime time.Duration // the longest blackout wanted
	Strict   bool          // give up rather than exceed Downtime
	Patience time.Duration // how long to wait for a quiet moment
	Throttle int           // the highest throttle, in percent of CPU time
	Gentle   bool          // rest between rounds for as long as they take
}

// limitsOf returns the limits for validated options.
func limitsOf(o workerapi.MoveOptions) Limits {
	o = o.Resolved()
	return Limits{
		Rounds: o.MaxRounds, Downtime: o.Downtime, Strict: *o.DowntimeStrict, Patience: *o.Patience, Throttle: *o.Throttle,
		Gentle: o.Policy == migration.Gentle,
	}
}

// ending estimates how long a cut-over lasts after everything is sent or it is cancelled.
const ending = 50 * time.Millisecond

// Longest returns the deadline for sending the frozen tree, or 0 if there is none. A strict source may exceed its
// budget by a quarter, to allow for prediction error.
func (l Limits) Longest() time.Duration {
	if !l.Strict {
		return 0
	}
	return max(l.Downtime*5/4-ending, l.Downtime/2)
}

// Choice is what a source does after a round.
type Choice int

// The choices.
const (
	again  Choice = iota // copy another round: it may make the blackout shorter
	freeze               // rounds have done enough, or all they can
	giveUp               // the user prefers no move to one that exceeds the budget
)

// RoundsState carries the decision from round to round. Start with the zero RoundsState.
type RoundsState struct {
	Waited   time.Duration // for a quiet moment
	Throttle int           // the throttle to apply, in percent
	Best     time.Duration // the shortest blackout predicted since rounds stopped helping, or the throttle was raised

	settled            bool // rounds do not help any more
	overBudgetWhenIdle bool // the last prediction would exceed the budget even without writes
	rounds             int  // since settled became true, or since the throttle was raised
	tries              int  // rounds made in vain to reach Best again
}

// Next returns the new state and what to do after the last of rounds. p is their prediction.
func (s RoundsState) Next(l Limits, rounds []RoundCost, p Prediction) (RoundsState, Choice) {
	last := rounds[len(rounds)-1]
	if p.Blackout <= l.Downtime {
		if !s.settled && worthARound(l, rounds, p) {
			return s, again
		}
		return s, freeze
	}
	if !s.settled {
		if l.Strict && l.Patience <= briefWait && p.farOver(l, p.Floor) {
			return RoundsState{settled: true, Best: p.Floor}, giveUp
		}
		if last.N < l.Rounds && (last.N == 1 || !p.littleToGain(l)) && (!stalled(rounds) || yieldedForSize(l, rounds)) {
			return s, again
		}
		s = RoundsState{settled: true, Best: p.Blackout}
	} else {
		s.Waited += last.Since
	}
	s.rounds, s.Best, s.overBudgetWhenIdle = s.rounds+1, min(s.Best, p.Blackout), p.idle > l.Downtime
	if p.outOfReach(l) && l.Patience <= briefWait {
		if l.Strict {
			return s, giveUp
		}
		s.Waited = max(s.Waited, l.Patience)
	}
	switch {
	case s.Waited < l.Patience:
		return s, again
	case !l.Strict && p.littleToGain(l):
		return s, freeze
	case s.Throttle > 0 && !s.throttleTried(l, rounds):
		return s, again
	case s.Throttle < l.Throttle:
		s.Throttle = min(s.Throttle+throttleStep, l.Throttle)
		s.rounds = 0
		s.Best = p.Blackout
		return s, again
	case l.Strict:
		return s, giveUp
	case p.Blackout*10 <= s.Best*11 || s.tries >= extraTries:
		return s, freeze
	}
	s.tries++
	return s, again
}

// outOfReach reports whether the blackout would be long and far over the budget even without writes and on idle hosts.
func (p Prediction) outOfReach(l Limits) bool { return p.farOver(l, p.least) }

// farOver reports whether a part of the blackout is long, and exceeds the budget by more than a prediction errs.
func (p Prediction) farOver(l Limits, part time.Duration) bool {
	return part > l.Downtime*3/2 && p.isLong(part)
}

// isLong reports whether a part of the blackout is too long to be explained by an error in the fixed costs.
func (p Prediction) isLong(part time.Duration) bool { return p.large || part > longBlackout }

// littleToGain reports whether the blackout would be long and over the budget without any writes, and they cause less
// than a tenth of it. Neither rounds nor a throttle are then worth their time.
func (p Prediction) littleToGain(l Limits) bool {
	return p.idle > l.Downtime && p.isLong(p.idle) && 10*(p.Blackout-p.idle) < p.Blackout
}

// worthARound reports whether one more round is likely to shorten a blackout that is within the budget already.
func worthARound(l Limits, rounds []RoundCost, p Prediction) bool {
	n := rounds[len(rounds)-1].N
	return n < l.Rounds && p.Changes > negligible && !stalled(rounds) && (n == 1 || !l.Gentle)
}

// Closes reports whether the next round is a closing round. Such a round does not yield the CPU: the faster it is, the
// less remains for the freeze. The first two rounds read all memory and never qualify.
func (s RoundsState) Closes(l Limits, rounds []RoundCost) bool {
	n := len(rounds)
	if s.Throttle > 0 { // the tree is slowed down so that copying catches up
		return true
	}
	if n < 2 || s.settled || l.Gentle {
		return false
	}
	last := rounds[n-1]
	return last.Closing || last.Track.Emitted <= maxClosing || 2*last.Track.Emitted > rounds[n-2].Track.Emitted
}

// yieldedForSize reports whether the last round left the CPUs to others only because many pages were left. If such a
// round has stalled, a closing round may still catch up.
func yieldedForSize(l Limits, rounds []RoundCost) bool {
	n := len(rounds)
	return n >= 3 && !l.Gentle && !rounds[n-1].Closing && rounds[n-2].Track.Emitted > maxClosing
}

// Waits returns the reason to show while the source waits for a quiet moment, and otherwise the zero Reason.
func (s RoundsState) Waits(l Limits, now time.Time) reason.Reason {
	if !s.settled || s.Waited >= l.Patience {
		return reason.Reason{}
	}
	why := reason.New(reason.WaitsForQuiet, "it writes too much now: it would be paused for longer than %s", l.Downtime).
		WithCommand("if this continues, move it when it writes less, or raise --downtime")
	if s.overBudgetWhenIdle {
		why = reason.New(reason.WaitsForQuiet, "it would be paused for longer than %s, even if it wrote nothing", l.Downtime).
			WithCommand("unless its hosts become less busy, raise --downtime; --patience sets how long a move waits")
	}
	why.Since = now.Add(-s.Waited)
	why.Until = now.Add(l.Patience - s.Waited)
	return why
}

// throttleTried reports whether rounds have shown that this throttle is not enough. A round that began before it was
// raised says little; after that one, rounds may help again.
func (s RoundsState) throttleTried(l Limits, rounds []RoundCost) bool {
	return s.rounds > 1 && (stalled(rounds) || s.rounds >= l.Rounds)
}

// stalled reports whether rounds have stopped shrinking: the last of three or more found at least 90% as much as the
// one before, in both memory and files.
func stalled(rounds []RoundCost) bool {
	n := len(rounds)
	if n >= 3 && rounds[n-1].Closing && !rounds[n-2].Closing { // it has found what was written during a slow round
		return false
	}
	return n >= 3 && rounds[n-1].Track.Emitted*10 >= rounds[n-2].Track.Emitted*9 && rounds[n-1].Files.Sent*10 >= rounds[n-2].Files.Sent*9
}

// Rest returns how long to wait before the round that follows last.
func (s RoundsState) Rest(l Limits, last RoundCost) time.Duration {
	switch {
	case l.Gentle:
		return min(max(last.Took, minRest), maxRest)
	case s.settled: // a longer pause would let the tree undo the rounds' gains
		return max(0, minRest-last.Took)
	}
	return 0
}
