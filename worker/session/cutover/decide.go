package cutover

import (
	"time"

	"drover/internal/migration"
	"drover/internal/reason"
	workerapi "drover/worker/api"
)

// MinRest is the least time between the starts of two rounds while a source only waits. It is short enough to keep the
// copy fresh, long enough to cost the tree little, and long enough to measure how fast the tree writes.
const MinRest = 250 * time.Millisecond

const (
	throttleStep = 20 // percent
	// maxRest bounds the rest of a gentle source, whose first round may take minutes.
	maxRest = 5 * time.Second
	// extraTries is how many rounds a source adds, when it has to exceed its budget, to find one as good as the best so
	// far.
	extraTries = 4
	// negligible is the part of a blackout that is not worth another round.
	negligible = 3 * time.Millisecond
	// mostClosing is how many pages the round before a closing round may have found: 1 GiB.
	mostClosing = 1 << 18
)

// Limits are what the user allows a source.
type Limits struct {
	Rounds   int           // before the source freezes the tree, waits or throttles it
	Downtime time.Duration // the longest blackout wanted
	Strict   bool          // give up rather than exceed Downtime
	Patience time.Duration // how long to wait for a quiet moment
	Throttle int           // the largest share of its time that may be taken from the tree, in percent
	Gentle   bool          // rest between rounds for as long as they take
}

// LimitsOf returns the limits that checked options ask for.
func LimitsOf(o workerapi.MoveOptions) Limits {
	o = o.Resolved()
	return Limits{
		Rounds: o.MaxRounds, Downtime: o.Downtime, Strict: *o.DowntimeStrict, Patience: *o.Patience, Throttle: *o.Throttle,
		Gentle: o.Policy == migration.Gentle,
	}
}

// ending is about what a cut-over takes once all has been sent, or it has been called off.
const ending = 50 * time.Millisecond

// Longest returns how long a tree may stand still until all of it has been sent, 0 if nobody says. A strict source exceeds its budget by a quarter
// at most, for what no prediction can know.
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
	Again  Choice = iota // copy another round: it may make the blackout shorter
	Freeze               // rounds have done enough, or all they can
	GiveUp               // the user prefers no move to one that exceeds the budget
)

// State is how far the decision has come. The zero State is that before the first round.
type State struct {
	Waited   time.Duration // for a quiet moment
	Throttle int           // the share of its time to take from the tree, in percent
	Best     time.Duration // the shortest blackout predicted since rounds stopped helping, or the throttle was raised

	settled bool // rounds do not help any more
	rounds  int  // since then, or since the throttle was raised
	tries   int  // rounds made in vain to reach Best again
}

// Next returns the state after the last of these rounds, and what to do. p is what Predict says of them.
func (s State) Next(l Limits, rounds []Round, p Prediction) (State, Choice) {
	last := rounds[len(rounds)-1]
	if p.Blackout <= l.Downtime {
		if !s.settled && worthARound(l, rounds, p) {
			return s, Again
		}
		return s, Freeze
	}
	if !s.settled {
		if last.N < l.Rounds && !stalled(rounds) {
			return s, Again
		}
		s = State{settled: true, Best: p.Blackout}
	} else {
		s.Waited += last.Since
	}
	s.rounds, s.Best = s.rounds+1, min(s.Best, p.Blackout)
	switch {
	case s.Waited < l.Patience:
		return s, Again
	case s.Throttle > 0 && !s.throttleJudged(l, rounds):
		return s, Again
	case s.Throttle < l.Throttle:
		s.Throttle, s.rounds, s.Best = min(s.Throttle+throttleStep, l.Throttle), 0, p.Blackout
		return s, Again
	case l.Strict:
		return s, GiveUp
	case p.Blackout*10 <= s.Best*11 || s.tries >= extraTries:
		return s, Freeze
	}
	s.tries++
	return s, Again
}

// worthARound reports whether one more round is likely to shorten a blackout that is within the budget already.
func worthARound(l Limits, rounds []Round, p Prediction) bool {
	n := rounds[len(rounds)-1].N
	return n < l.Rounds && p.Changes > negligible && !stalled(rounds) && (n == 1 || !l.Gentle)
}

// Closes reports whether the round after these is a closing round, which does not yield the processors: the quicker it
// is, the less is left for the freeze. The first two rounds read all memory, and are none.
func (s State) Closes(l Limits, rounds []Round) bool {
	n := len(rounds)
	if s.Throttle > 0 { // the tree is slowed down so that copying catches up
		return true
	}
	return n >= 2 && !s.settled && !l.Gentle && rounds[n-1].Track.Emitted <= mostClosing
}

// Waits returns the reason of a source that copies on because it waits for a moment in which its tree writes less, and
// the zero Reason for any other.
func (s State) Waits(l Limits, now time.Time) reason.Reason {
	if !s.settled || s.Waited >= l.Patience {
		return reason.Reason{}
	}
	why := reason.New(reason.WaitsForQuiet, "it writes too much now: it would stand still for longer than %s", l.Downtime).
		WithCommand("if that lasts, move it when it writes less, or allow more with --downtime")
	why.Since, why.Until = now.Add(-s.Waited), now.Add(l.Patience-s.Waited)
	return why
}

// throttleJudged reports whether rounds have shown that this throttle is not enough. A round that began before it was
// raised says little; after that one, rounds may help again.
func (s State) throttleJudged(l Limits, rounds []Round) bool {
	return s.rounds > 1 && (stalled(rounds) || s.rounds >= l.Rounds)
}

// stalled reports whether rounds have stopped shrinking: from the third on, one found at least nine tenths of what the
// one before it found, in memory and in files.
func stalled(rounds []Round) bool {
	n := len(rounds)
	if n >= 3 && rounds[n-1].Closing && !rounds[n-2].Closing { // it has found what was written during a slow round
		return false
	}
	return n >= 3 && rounds[n-1].Track.Emitted*10 >= rounds[n-2].Track.Emitted*9 && rounds[n-1].Files.Sent*10 >= rounds[n-2].Files.Sent*9
}

// Rest returns how long to wait before the round that follows last.
func (s State) Rest(l Limits, last Round) time.Duration {
	switch {
	case l.Gentle:
		return min(max(last.Took, MinRest), maxRest)
	case s.settled: // a longer rest would let a throttled tree write all that its rounds have gained
		return max(0, MinRest-last.Took)
	}
	return 0
}
