package transfer

import "time"

// linkSample is the minimum number of acknowledged bytes in one rate sample.
const linkSample = 2 << 20

// linkTrips is the minimum duration of a rate sample, in round trips.
const linkTrips = 3

// linkRate estimates the link rate in bytes per second. It counts acknowledged bytes, because written bytes may still
// be in buffers. If the link blocked the writer, the sample is its capacity. Otherwise it may be faster, and the
// estimate rises gradually.
type linkRate struct {
	rate float64       // current estimate; 0 if unknown
	full float64       // rate when the link was last saturated; 0 if never
	trip time.Duration // shortest round trip; 0 if unknown

	from    time.Time // start of the sample; zero if nothing was in flight
	bytes   int       // in the sample
	busy    time.Duration
	writing time.Time // start of the write time not yet added to busy; zero if idle
}

// window returns the highest rate possible with that many bytes in flight, or 0 if unknown.
func (l *linkRate) window(bytes int) float64 {
	if l.trip == 0 {
		return 0
	}
	return float64(bytes) / l.trip.Seconds()
}

func (l *linkRate) begin(at time.Time) { l.writing = at }

func (l *linkRate) end(at time.Time) {
	l.addBusy(at)
	l.writing = time.Time{}
}

// addBusy adds the time of the current write to l.busy.
func (l *linkRate) addBusy(at time.Time) {
	if !l.writing.IsZero() {
		l.busy += at.Sub(l.writing)
		l.writing = at
	}
}

// acked records n acknowledged bytes and whether more are in flight. It reports whether it updated the rate.
func (l *linkRate) acked(n int, more bool, at time.Time) (changed bool) {
	l.addBusy(at)
	if !l.from.IsZero() {
		l.bytes += n
	}
	took := at.Sub(l.from)
	switch {
	case !more:
		l.from = time.Time{}
	case l.from.IsZero():
		l.from, l.bytes, l.busy = at, 0, 0
	case l.bytes >= linkSample && took > 0 && took >= linkTrips*l.trip:
		// with high latency, acknowledgements come in bursts
		l.sample(float64(l.bytes)/took.Seconds(), l.busy > took*3/4)
		l.from, l.bytes, l.busy = at, 0, 0
		return true
	}
	return false
}

// sample updates the estimate with a measured rate. full means that the link was saturated.
func (l *linkRate) sample(rate float64, full bool) {
	const up, most = 1.05, 1.25
	const beyond = 3 // cap relative to the sample; without it a CPU-bound stream's estimate would grow forever
	switch {
	case full && l.full == 0:
		l.rate, l.full = rate, rate
	case full:
		l.full += (rate - l.full) / 2
		l.rate = l.full
	case l.rate == 0:
		l.rate = max(rate, assumedRate)
	default:
		l.rate = min(max(rate, l.rate*up), l.rate*most, max(beyond*rate, l.full))
	}
}
