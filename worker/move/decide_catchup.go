package move

import (
	"time"

	workerapi "drover/worker/api"
)

// catchUpTime is the time after which no further catch-up round starts. These rounds copy memory while CRIU waits to
// freeze the tree, and new connections are held back meanwhile.
const catchUpTime = 200 * time.Millisecond

const (
	// fewPages is the number of pages that the freeze sends in less time than CRIU's dump takes.
	fewPages = 256
	// maxCatchUps limits the number of catch-up rounds.
	maxCatchUps = 3
)

// catchesUp reports whether catch-up rounds would shorten the blackout after these rounds. They would not if the tree
// writes little, has slow rounds, needs a throttle, or changes mostly files, which pile up meanwhile.
func catchesUp(rounds []RoundCost) bool {
	n := len(rounds)
	if n < 2 {
		return false
	}
	last := rounds[n-1]
	memory := last.Took - last.Paced - last.Files.Took
	return last.Throttle == 0 && last.Track.Emitted > fewPages/2 && memory < catchUpTime/2 && last.Files.Sent < int64(last.Track.Emitted)*1024
}

// catchesUpAgain reports whether another catch-up round is worth making after those in made. The freeze reads the last
// round's pages again, so the rounds continue while they shrink by a tenth.
func catchesUpAgain(made []workerapi.Round) bool {
	switch n := len(made); {
	case n == 0:
		return true
	case n >= maxCatchUps || made[n-1].Track.Emitted <= fewPages:
		return false
	default:
		return n == 1 || made[n-1].Track.Emitted*10 < made[n-2].Track.Emitted*9
	}
}
