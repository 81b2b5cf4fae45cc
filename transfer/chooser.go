package transfer

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// probeEvery is the number of frames between probes. A probe compresses a sample with another packing and discards
	// the result, because the costs change with the data.
	probeEvery = 16
	// probeEveryPlain replaces probeEvery while frames are sent uncompressed. Only probes can then show that
	// compression pays again.
	probeEveryPlain = 4
	// probeSample is the sample's size in bytes.
	probeSample = 64 << 10
	// minMeasuredFrame is the smallest frame, in bytes, that gives a useful measurement.
	minMeasuredFrame = 2 * probeSample
	// switchMargin is the fraction by which another packing must be faster to replace the current one.
	switchMargin = 0.03
	// Send uncompressed only if that has been uncompressedMargin times faster than every codec for plainFrames frames
	// in a row. The margin covers the unmeasured cost of encrypting, sending and storing three times the bytes, and
	// frames that compress slowly because the CPU is busy. It does not apply to incompressible data.
	uncompressedMargin = 2
	plainFrames        = 16
	compresses         = 15. / 16
	// reserve is how long the queue should keep the link busy while the packers wait for a CPU. A shorter queue is only
	// a burst. Compressing it harder would leave the link idle afterwards.
	reserve = 40 * time.Millisecond
	// assumedRate is the rate of a link that has not been measured yet, in bytes per second.
	assumedRate = 250e6
)

// packCost is the cost per input byte: time on one packer, and bytes on the wire.
type packCost struct {
	time  float64 // seconds
	ratio float64
}

type packCosts [packings]packCost

// heapCosts holds the initial estimates, measured with a program's heap on an idle CPU.
var heapCosts = packCosts{
	packNone: {1.0 / 8e9, 1}, packS2: {1.0 / 1200e6, 0.31},
	packZstd: {1.0 / 480e6, 0.192}, packZstdMost: {1.0 / 260e6, 0.172},
}

// chooser picks the packing that delivers pages soonest. Compression and sending overlap, so compression may take
// longer while the link has a backlog. It is safe for concurrent use.
type chooser struct {
	among []packing   // the candidates
	final atomic.Bool // the final pass has begun, so probing stops
	way   atomic.Uint32

	mu      sync.Mutex
	costs   packCosts
	link    linkRate
	open    int // open lanes
	writing int // lanes in which a write is under way
	queued  int // bytes packed and not yet given to a connection
	keepsUp int // consecutive frames before which the link had no backlog
	frames  int
	probes  int
	plain   int // consecutive frames for which uncompressedWinsLocked was true
}

// newChooser returns a chooser that starts with codec. If fixed is set, it varies only that codec's level.
func newChooser(codec Codec, fixed bool) *chooser {
	c := &chooser{costs: heapCosts}
	for way := range packings {
		if !fixed || way.codec() == codec {
			c.among = append(c.among, way)
		}
	}
	for _, way := range c.among {
		if way.codec() == codec {
			c.way.Store(uint32(way))
			break
		}
	}
	return c
}

func (c *chooser) now() packing { return packing(c.way.Load()) }

// probe returns another packing to try on a sample, if a probe is due. It never returns packNone, whose cost is known.
func (c *chooser) probe() (other packing, ok bool) {
	if len(c.among) == 1 || c.final.Load() {
		return 0, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now, every := c.now(), probeEvery
	if now == packNone {
		every = probeEveryPlain
	}
	if c.frames++; c.frames%every != 0 {
		return 0, false
	}
	c.probes++
	other = c.among[c.probes%len(c.among)]
	if now == packNone {
		other = c.among[1]
	}
	return other, other != packNone && other != now
}

// packed records the cost of packing a frame.
func (c *chooser) packed(way packing, raw, wire int, took time.Duration) {
	if raw < minMeasuredFrame {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.costs[way].learn(packCost{took.Seconds() / float64(raw), float64(wire) / float64(raw)})
	if c.plain++; !c.uncompressedWinsLocked() {
		c.plain = 0
	}
	c.chooseLocked()
}

// compared records the costs of one sample under the current packing (one) and another (two). A small sample is
// reliable only as a ratio between the two. packNone does no work to compare with, so in that case two is used as
// measured.
func (c *chooser) compared(now, other packing, one, two packCost) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if one.time <= 0 || one.ratio <= 0 || two.time <= 0 || two.ratio <= 0 {
		return
	}
	if now != packNone {
		known := c.costs[now]
		two = packCost{known.time * two.time / one.time, known.ratio * two.ratio / one.ratio}
	}
	c.costs[other].learn(two)
	c.chooseLocked()
}

func (p *packCost) learn(seen packCost) {
	const weight = 0.25
	p.time += weight * (seen.time - p.time)
	p.ratio += weight * (seen.ratio - p.ratio)
}

// answered records a round-trip time and returns the shortest so far. It restarts the rate sample, because the bytes
// acknowledged with an answer say nothing about the rate.
func (c *chooser) answered(after time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if after = max(after, time.Microsecond); c.link.trip == 0 || after < c.link.trip {
		c.link.trip = after
	}
	c.link.from = time.Time{}
	c.chooseLocked()
	return c.link.trip
}

// lanes adds n to the number of open connections.
func (c *chooser) lanes(n int) { c.update(func() { c.open += n }) }

// writes adds n to the number of writes in progress.
func (c *chooser) writes(n int) { c.update(func() { c.writing += n }) }

// keepingUp is the number of frames without a backlog after which the link is not the bottleneck.
const keepingUp = 2

// behind records whether the link had a backlog before a frame, and reports whether it may be the bottleneck.
func (c *chooser) behind(now bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.keepsUp++; now {
		c.keepsUp = 0
	}
	return c.keepsUp < keepingUp
}

// update applies change and records when the link starts or stops being the bottleneck. It is the bottleneck while all
// lanes are writing.
func (c *chooser) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.writing > 0 && c.writing >= c.open
	change()
	after := c.writing > 0 && c.writing >= c.open
	switch {
	case after && !before:
		c.link.begin(time.Now())
	case before && !after:
		c.link.end(time.Now())
	}
}

// windowLimited reports whether the measured rate is close to what the SSH windows of that many lanes allow.
func (c *chooser) windowLimited(lanes int) bool {
	const about = 0.7
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.link.trip > 0 && c.link.full > about*c.link.window(lanes*channelWindow)
}

// waiting records how many packed bytes are waiting for a connection.
func (c *chooser) waiting(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queued = n
	c.chooseLocked()
}

// acked records that the target acknowledged n bytes, and whether more are in flight.
func (c *chooser) acked(n int, more bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link.acked(n, more, time.Now()) {
		c.chooseLocked()
	}
}

// chooseLocked selects the packing for the next frames.
func (c *chooser) chooseLocked() {
	rate, packs := c.rateLocked(), c.packs()
	way := packNone
	if len(packs) > 0 && !c.skipCompressionLocked(packs, rate) {
		way = soonest(packs, &c.costs, rate, c.spareLocked(rate))
	}
	c.way.Store(uint32(way))
}

// spareLocked returns how many of the queued bytes leave time to compress harder.
func (c *chooser) spareLocked(rate float64) int {
	switch {
	case c.keepsUp >= keepingUp: // the frames wait for a CPU, not for the link
		return 0
	case c.final.Load():
		return c.queued
	}
	return max(0, c.queued-int(rate*reserve.Seconds()))
}

// skipCompressionLocked reports whether to send uncompressed.
func (c *chooser) skipCompressionLocked(packs []packing, rate float64) bool {
	return c.among[0] == packNone && choose(c.now(), c.among, &c.costs, rate) == packNone &&
		(c.plain >= plainFrames || c.costs[packs[0]].ratio >= compresses)
}

// uncompressedWinsLocked reports whether, at the measured rate, sending uncompressed is faster by uncompressedMargin.
func (c *chooser) uncompressedWinsLocked() bool {
	packs := c.packs()
	if len(packs) == 0 || c.among[0] != packNone || c.link.rate == 0 {
		return false
	}
	rate := c.rateLocked()
	best := c.costs[choose(packs[0], packs, &c.costs, rate)]
	return c.costs[packNone].perByte(rate)*uncompressedMargin < best.perByte(rate)
}

// packs returns the candidates that compress.
func (c *chooser) packs() []packing {
	if c.among[0] != packNone {
		return c.among
	}
	return c.among[1:]
}

// rateLocked returns the estimated link rate in bytes per second.
func (c *chooser) rateLocked() float64 {
	switch {
	case c.final.Load() && c.link.full > 0:
		return c.link.full
	case c.link.rate > 0:
		return c.link.rate
	}
	if most := c.link.window(channelWindow); most > 0 {
		return min(assumedRate, most)
	}
	return assumedRate
}

// soonest returns the packing that delivers the next frame soonest, behind queued bytes. A backlog leaves time to
// compress harder; an idle link favours fast compression.
func soonest(among []packing, costs *packCosts, link float64, queued int) packing {
	const frame = MaxRun * PageSize
	best, least := among[0], math.Inf(1)
	for _, way := range among {
		cost := costs[way]
		if over := max(float64(queued)/link, cost.time*frame) + cost.ratio*frame/link; over < least {
			best, least = way, over
		}
	}
	return best
}

// choose returns the packing with the best sustained throughput on a link of that many bytes per second.
func choose(now packing, among []packing, costs *packCosts, link float64) packing {
	best, least := now, (1-switchMargin)*costs[now].perByte(link)
	for _, way := range among {
		if t := costs[way].perByte(link); t < least {
			best, least = way, t
		}
	}
	return best
}

// perByte returns the time per input byte: that of the slower of compression and link, plus a part of the faster.
// Streams are short, and the two do not overlap at the start and the end.
func (p packCost) perByte(link float64) float64 {
	pack, wire := p.time/packers, p.ratio/link
	return max(pack, wire) + min(pack, wire)/4
}
