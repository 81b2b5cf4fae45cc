package plans

import (
	"errors"
	"maps"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/moves"
	"drover/internal/errs"
	"drover/internal/model/reason"
)

const (
	// forgetAfter is how long a doctor's refusal is remembered.
	forgetAfter = time.Minute
	// manyRefusals is the number of hosts that may refuse a workload before its search for one counts as long.
	manyRefusals = 32
)

// findings is what the doctor has said about the moves of one plan or dry run. The record has none of it.
type findings struct {
	refused   map[Move]string
	refusedAt map[string]time.Time // by workload: the last time
	delayed   map[Move]Delay
	seen      map[string]Seen
	checking  map[string]string // see State
	checkedAt time.Time         // when the last check ended
}

func newFindings() *findings {
	return &findings{
		refused: map[Move]string{}, refusedAt: map[string]time.Time{}, delayed: map[Move]Delay{},
		seen: map[string]Seen{}, checking: map[string]string{},
	}
}

// copyTo gives a decision its own copy.
func (f *findings) copyTo(s *State) {
	s.Refused, s.Delayed = maps.Clone(f.refused), maps.Clone(f.delayed)
	s.Seen, s.Checking = maps.Clone(f.seen), maps.Clone(f.checking)
}

// noteCheck notes the result of a check for each member of the set, so that no other is checked again. It returns them.
func (f *findings) noteCheck(m Move, exam moves.Examination, err error) (set []string) {
	inventories := exam.Inventories()
	inventories[m.Workload] = exam.Inventory
	set = slices.Sorted(maps.Keys(inventories))
	for name, inv := range inventories {
		seen := Seen{Files: inv.Dirty, Set: set}
		if err == nil {
			seen.Target, seen.Cold = m.Host, inv.Cold
		}
		f.seen[name] = seen
		f.noteOutcome(Move{Workload: name, Host: m.Host}, err)
	}
	delete(f.checking, m.Workload)
	f.checkedAt = time.Now()
	return set
}

// noteOutcome remembers a refusal, so that the plan can try another host or give the item up. Temporary failures are
// retried a little later.
func (f *findings) noteOutcome(m Move, err error) {
	before := f.delayed[m]
	delete(f.delayed, m)
	switch {
	case err == nil:
	case refusal(err):
		f.refused[m], f.refusedAt[m.Workload] = err.Error(), time.Now()
		if errors.As(err, new(moves.UnmovableError)) {
			f.refused[Move{Workload: m.Workload, Host: anywhere}] = err.Error()
		}
	default:
		why := reason.Reason{Code: reason.WaitsToRetry, Text: err.Error(), Command: errs.NextOf(err), Since: before.Why.Since}
		if why.Since.IsZero() {
			why.Since = time.Now().UTC()
		}
		f.delayed[m] = Delay{Why: why, Until: time.Now().Add(planTick)}
	}
}

// refusals counts the refused moves, by workload.
func (f *findings) refusals() map[string]int {
	count := map[string]int{}
	for m := range f.refused {
		count[m.Workload]++
	}
	return count
}

// expire forgets old refusals, and with them what has passed, so that a party is checked whole again. A workload's
// refusals expire together and none during checks, so that a search through many hosts terminates. Only a plan with a
// deadline repeats a long search.
func (f *findings) expire(pl api.Plan) {
	if pl.State == api.PlanPaused { // much may change before it is resumed
		clear(f.seen)
	}
	if len(f.checking) > 0 || time.Since(f.checkedAt) <= forgetAfter {
		return
	}
	count := f.refusals()
	for m := range f.refused {
		long := pl.Spec.Deadline == 0 && count[m.Workload] > manyRefusals
		if time.Since(f.refusedAt[m.Workload]) > forgetAfter && !long {
			delete(f.refused, m)
			clear(f.seen)
		}
	}
}
