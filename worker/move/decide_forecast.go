package move

import (
	"math"
	"time"

	workerapi "drover/worker/api"
)

const (
	maxForecast = 1000 // rounds
	// maxFound caps the dirty share used to estimate a write rate. If all pages are dirty, the rate could be
	// arbitrarily high.
	maxFound = 0.99
)

// forecast predicts a whole move from its first rounds by running RoundsState.Next on simulated ones. It assumes that tree
// and link behave as in the last round, and that writes are spread evenly over the pages, so twice the time dirties
// fewer than twice the pages.
func forecast(l Limits, made []RoundCost, pages uint64, c Costs) workerapi.Forecast {
	now := predict(made, pages, c)
	measured := made[len(made)-1]
	all := float64(max(pages, 1))
	found := min(float64(measured.Track.Emitted)/all, maxFound)
	writes := -all / max(measured.Since, time.Millisecond).Seconds() * math.Log(1-found)
	paced := measured.Paced + measured.Files.Paced
	idle := max(0, measured.Took-paced-seconds(float64(measured.WireBytes)/now.Rate)) // an empty round
	yielding := float64(paced) / float64(max(measured.Took-paced, time.Millisecond))  // pauses, relative to work

	last := made[0]
	rounds := []RoundCost{last}
	out := workerapi.Forecast{DirtyRate: now.DirtyRate, Rate: now.Rate, Took: last.Took, WireBytes: last.WireBytes}
	s, do := RoundsState{}.Next(l, rounds, predict(rounds, pages, c))
	throttle := 0 // during the last round
	for do == again && last.N < maxForecast {
		rest := s.Rest(l, last)
		since := last.Took + rest
		dirty := all * -math.Expm1(-writes*since.Seconds()*float64(100-s.Throttle)/100/all)
		files := measured.Files
		longer := since.Seconds() / max(measured.Since, time.Millisecond).Seconds()
		files.Sent = int64(float64(files.Sent) * longer)
		files.Paced = 0
		wire := dirty*now.pageWire + measured.filesWire()*longer
		stats := measured.Track
		stats.Scanned = pages
		stats.Emitted = uint64(dirty)
		stats.Again = 0
		closing := s.Closes(l, rounds)
		last = RoundCost{Closing: closing, Since: since, Throttle: throttle, Files: files, Shape: measured.Shape, Load: measured.Load, Trip: measured.Trip, Scanning: measured.Scanning, Round: workerapi.Round{
			N: last.N + 1, Track: stats, PagesSent: uint64(dirty), WireBytes: uint64(wire), Took: idle + seconds(wire/now.Rate),
		}}
		if !closing {
			last.Paced = time.Duration(float64(last.Took) * yielding)
			last.Took += last.Paced
		}
		throttle = s.Throttle
		rounds = append(rounds, last)
		out.Took += rest + last.Took
		out.WireBytes += last.WireBytes
		s, do = s.Next(l, rounds, predict(rounds, pages, c))
	}
	then := predict(rounds, pages, c)
	if do == giveUp && last.N == 1 { // after one round all pages count as dirty
		then = now
	}
	out.Rounds = last.N
	out.Throttle = s.Throttle
	out.Blackout = then.Blackout
	out.File = then.Culprit(l.Downtime)
	out.WireBytes += uint64(then.wire)
	switch {
	case then.Blackout <= l.Downtime:
		out.Ends = workerapi.EndsWithin
	case do == giveUp:
		out.Ends = workerapi.EndsGivingUp
	default:
		out.Ends = workerapi.EndsOver
	}
	return out
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
