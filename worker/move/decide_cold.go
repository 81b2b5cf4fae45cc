package move

import (
	"time"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

const (
	// A cold move's rounds go on until one is shorter than briefRound, or takes more than littleGain of the one before.
	briefRound = 100 * time.Millisecond
	littleGain = 0.8
	// coldRounds is how many rounds yield to other programs. Later ones are closing, and show what the last pass takes.
	coldRounds = 2
)

// coldIsReady reports whether another round would not shorten a cold move's downtime. rounds has at least one.
func coldIsReady(rounds []workerapi.Round, most int) bool {
	last := rounds[len(rounds)-1]
	if last.N >= most {
		return true
	}
	return last.N > coldRounds && (last.Took <= briefRound || float64(last.Took) > littleGain*float64(rounds[len(rounds)-2].Took))
}

// predictCold returns the parts of a cold move's downtime. round is how long the latest took, and past lists the
// workload's cold moves, newest first.
func predictCold(round time.Duration, past []workerapi.PastMove) workerapi.Expected {
	var all []sample
	age := 1.0
	for _, p := range past {
		if p.Way == workerapi.WayCold {
			all = append(all, sample{float64(max(p.Took, time.Millisecond)) / float64(migration.ColdGuess), age})
			age *= decay
		}
	}
	return workerapi.Expected{Way: workerapi.WayCold, Own: time.Duration(median(all) * float64(migration.ColdGuess)), Link: round}
}
