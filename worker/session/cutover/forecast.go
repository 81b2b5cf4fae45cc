package cutover

import (
	"math"
	"time"

	"drover/engine/track"
	workerapi "drover/worker/api"
)

const (
	maxForecast = 1000 // rounds
	// maxFound is the largest share of a tree from which a rate can be reckoned: nobody knows how often a tree has
	// written all of its pages.
	maxFound = 0.99
)

// Forecast says what a move would come to, from the first rounds that were made of the tree. It repeats State.Next with
// rounds that it reckons: tree and link go on as in the last round, and the tree writes its pages evenly, so that twice
// the time does not find twice the pages.
func Forecast(l Limits, made []Round, pages uint64, c Costs) workerapi.Forecast {
	now, measured, all := Predict(made, pages, c), made[len(made)-1], float64(max(pages, 1))
	found := min(float64(measured.Track.Emitted)/all, maxFound)
	writes := -all / max(measured.Since, time.Millisecond).Seconds() * math.Log(1-found)
	idle := max(0, measured.Took-seconds(float64(measured.WireBytes)/now.Rate)) // what a round takes that finds nothing

	last := made[0]
	rounds := []Round{last}
	out := workerapi.Forecast{DirtyRate: now.DirtyRate, Rate: now.Rate, Took: last.Took, WireBytes: last.WireBytes}
	s, do := State{}.Next(l, rounds, Predict(rounds, pages, c))
	throttle := 0 // while the last round was made
	for do == Again && last.N < maxForecast {
		rest := s.Rest(l, last)
		since := last.Took + rest
		dirty := all * -math.Expm1(-writes*since.Seconds()*float64(100-s.Throttle)/100/all)
		files := measured.Files
		files.Sent = int64(float64(files.Sent) * since.Seconds() / max(measured.Since, time.Millisecond).Seconds())
		wire := dirty*now.pageWire + float64(files.Sent)
		last = Round{Since: since, Throttle: throttle, Files: files, Load: measured.Load, Trip: measured.Trip, Round: workerapi.Round{
			N: last.N + 1, Track: track.RoundStats{Scanned: pages, Emitted: uint64(dirty), Mappings: measured.Track.Mappings, Processes: measured.Track.Processes},
			PagesSent: uint64(dirty), WireBytes: uint64(wire), Took: idle + seconds(wire/now.Rate),
		}}
		throttle = s.Throttle
		rounds = append(rounds, last)
		out.Took += rest + last.Took
		out.WireBytes += last.WireBytes
		s, do = s.Next(l, rounds, Predict(rounds, pages, c))
	}
	then := Predict(rounds, pages, c)
	out.Rounds, out.Throttle, out.Blackout = last.N, s.Throttle, then.Blackout
	out.File = then.Culprit(l.Downtime)
	out.WireBytes += uint64(then.wire)
	switch {
	case then.Blackout <= l.Downtime:
		out.Ends = workerapi.EndsWithin
	case do == GiveUp:
		out.Ends = workerapi.EndsGivingUp
	default:
		out.Ends = workerapi.EndsOver
	}
	return out
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
