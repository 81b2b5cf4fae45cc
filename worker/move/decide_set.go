package move

import "time"

// maxSetRest caps the time between the rounds of a member that waits for the rest of its set.
const maxSetRest = 4 * time.Second

// InSet returns the limits for a member of a set. floor is the longest Prediction.Floor of the other members. All pause as
// long as the slowest, so waiting or throttling for a shorter pause would be in vain. A strict budget stays: the slowest
// member gives up for all.
func (l Limits) InSet(floor time.Duration) Limits {
	if !l.Strict {
		l.Downtime = max(l.Downtime, floor)
	}
	return l
}

// setRest returns how long a ready member may rest while others of its set still copy, or 0 if it must keep its usual
// pace. The rest doubles with each round that finds little, so one short round brings the member up to date.
func setRest(last RoundCost) time.Duration {
	const little = 4 << 20 // bytes
	if last.N < 2 || last.Throttle > 0 || int64(last.Track.Emitted)*4096+last.Files.Sent > little || last.Took-last.Paced-last.Files.Paced > minRest {
		return 0
	}
	return min(2*max(last.Since, minRest), maxSetRest)
}
