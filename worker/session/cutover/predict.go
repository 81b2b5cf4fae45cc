package cutover

import (
	"slices"
	"time"

	workerapi "drover/worker/api"
)

// Ways by which the memory of a tree goes in a cut-over.
const (
	wayWatched  = "watched"  // the tracker names the changed pages, CRIU leaves the memory out
	wayCompared = "compared" // CRIU leaves the memory out, every page is read and compared
	wayImaged   = "imaged"   // CRIU hands the memory over, and rebuilds the tree from images
)

// Costs are what a cut-over takes besides the link, for one way. Each mapping costs eachMapping on top.
type Costs struct {
	Way  string
	Past []workerapi.PastMove // correct the constants

	fixed time.Duration // to freeze, write the state that is not memory, agree on the verdict and release
	page  time.Duration // for each page of the tree, clean or dirty
	dirty time.Duration // for each page that is read in the freeze
}

// perGiB converts a time for a GiB into one for a page.
func perGiB(d time.Duration) time.Duration { return d / (1 << 18) }

// Costs by way, as measured with CRIU 4.2 (make bench, two cores that carry both hosts and the load). correction adapts
// them to hosts that are slower or faster.
var (
	// Watched: the tracker looks at every page, and every page is named. Changed pages are read meanwhile.
	Watched = Costs{Way: wayWatched, fixed: 35 * time.Millisecond, page: perGiB(30 * time.Millisecond), dirty: perGiB(1000 * time.Millisecond)}
	// Compared: all pages are read and compared by digest besides.
	Compared = Costs{Way: wayCompared, fixed: Watched.fixed, page: Watched.page + perGiB(250*time.Millisecond), dirty: Watched.dirty}
	// Imaged: CRIU hands all pages over, which are compared, and rebuilds the tree from images.
	Imaged = Costs{Way: wayImaged, fixed: Watched.fixed, page: perGiB((400 + 230 + 450) * time.Millisecond), dirty: perGiB(1500 * time.Millisecond)}
)

const (
	// eachMapping is what it takes the kernel and CRIU to describe, write, read and make a mapping
	// (docs/memory.md).
	eachMapping = 25 * time.Microsecond
	// eachProcess is CRIU's work on a process, in the dump and in the restore.
	eachProcess = 6 * time.Millisecond
	// trips is how many round trips a freeze has, if the coordinators are as far away as the target: the verdict's two.
	trips = 2
	// mostCrowded bounds by how much other programs are expected to slow a cut-over down.
	mostCrowded = 3
	// defaultPageWire is what a page takes on the wire until it has been measured, in bytes.
	defaultPageWire = 4096 + 64
	// defaultRate is the link's rate until it has been measured, in bytes a second: a gigabit.
	defaultRate = 110e6
	// granting is how long the tree goes on writing after its last round: the leader is asked, and CRIU started.
	granting = 40 * time.Millisecond
	// shortRound is how long a round must have sent to show that the link has become slower.
	shortRound = 100 * time.Millisecond
	// minSample is how much a round must have sent for its rate to say something about the link, in bytes.
	minSample = 1 << 20
)

// Files is what a round had to do for the tree's files, where they go by what has changed in them.
type Files struct {
	Listening time.Duration // spent on preparing the page cache's events, which the freeze does not do
	Sent      int64         // bytes
	Took      time.Duration // to look at them and to send that
	Look      time.Duration // part of Took in which the link was not waited for

	Longest     string        // the file that took longest, as the workload sees it
	LongestTook time.Duration // part of Took
}

// pageWire is what the round's pages took on the wire, in bytes. How far the files' part was compressed is not known.
func (r Round) pageWire() float64 {
	const least = 64 // of a page
	return max(float64(r.WireBytes)-float64(r.Files.Sent), least*float64(r.PagesSent))
}

// Round is a finished round and the conditions it was made under.
type Round struct {
	workerapi.Round
	Since    time.Duration // from the start of the round before it to its own: in that time the tree wrote what it found
	Throttle int           // the share of its time that was taken from the tree in that time, in percent
	Limit    int64         // of bandwidth, in bytes a second; 0 is none
	Files    Files
	Load     float64       // other programs' threads for each processor, when it began
	Trip     time.Duration // the shortest time in which the target has answered so far
	Closing  bool          // it did not yield the processors
	Paced    time.Duration // part of Took in which it left the processors to others; in the freeze nobody does
}

// Prediction is what the rounds so far say about a cut-over that begins after them.
type Prediction struct {
	Blackout  time.Duration
	Own, Link time.Duration // its parts: what Costs say, not corrected, and the time on the link
	Changes   time.Duration // the part of Blackout that is for what the tree changes
	DirtyRate float64       // pages a second
	Rate      float64       // of the link, bytes a second
	wire      float64       // bytes that are sent in the freeze
	pageWire  float64       // bytes that a dirty page takes on the wire

	File     string        // of the tree's files, the one that costs most
	FileCost time.Duration // part of Blackout
}

// Culprit returns the file without which the tree would stand still no longer than allowed, or that takes most of that time; "" if there is none.
func (p Prediction) Culprit(allowed time.Duration) string {
	if p.Blackout <= allowed || p.Blackout-p.FileCost > allowed && 2*p.FileCost < p.Blackout {
		return ""
	}
	return p.File
}

// Predict predicts the blackout of a cut-over after these rounds of a tree with so many pages. After the first round
// nobody knows how fast the tree writes: all pages and files count as dirty. The pages that the last round found are read again
// in the freeze (track.Exact), but cost little on the wire.
func Predict(rounds []Round, pages uint64, c Costs) Prediction {
	p := Prediction{Rate: defaultRate, pageWire: defaultPageWire}
	sent, wire, measured := uint64(0), 0.0, false
	for _, r := range rounds {
		sent, wire = sent+r.PagesSent, wire+r.pageWire()
		if sending := r.Took - r.Paced - r.Files.Look - r.Files.Listening; r.WireBytes >= minSample && sending > 0 {
			// Much of a short round is not the link's time: it can only show that the link is faster.
			if rate := float64(r.WireBytes) / sending.Seconds(); !measured || sending >= shortRound || rate > p.Rate {
				p.Rate, measured = rate, true
			}
			if r.Limit > 0 && p.Rate > 0.8*float64(r.Limit) { // the limit was measured, not the link, and there is none in the freeze
				p.Rate = max(p.Rate, defaultRate)
			}
		}
	}
	if sent > 0 {
		p.pageWire = wire / float64(sent)
	}
	dirty, read, mappings := float64(pages), float64(pages), uint64(0)
	files, look := 0.0, time.Duration(0) // bytes of files that will have changed, and the time that finding them takes
	if n := len(rounds); n >= 1 {
		mappings, files = rounds[n-1].Track.Mappings, float64(rounds[n-1].Files.Sent)
	}
	if n := len(rounds); n >= 2 {
		last := rounds[n-1]
		p.DirtyRate = float64(last.Track.Emitted) / max(last.Since, time.Millisecond).Seconds()
		unthrottled := p.DirtyRate * 100 / float64(100-last.Throttle) // from the end of the throttle to the freeze
		dirty = min(dirty, p.DirtyRate*last.Took.Seconds()+unthrottled*granting.Seconds())
		read = min(read, dirty+float64(last.Track.Emitted))
		if last.PagesSent > 0 { // most as patches of what the round before has sent
			p.pageWire = last.pageWire() / float64(last.PagesSent)
		}
		files = float64(last.Files.Sent) / max(last.Since, time.Millisecond).Seconds() * (last.Took + granting).Seconds()
		look = last.Files.Look
	}
	p.Own = c.fixed + time.Duration(pages)*c.page + time.Duration(read)*c.dirty + time.Duration(mappings)*eachMapping + look
	p.wire = dirty*p.pageWire + files
	p.Link = seconds(p.wire / p.Rate)
	p.Changes = time.Duration(read)*c.dirty + p.Link
	if n := len(rounds); n >= 1 {
		p.Own += time.Duration(rounds[n-1].Track.Processes) * eachProcess
		p.Own = time.Duration(float64(p.Own-look)*crowded(rounds)) + look
		p.Link += trips * rounds[n-1].Trip
	}
	slower := correction(c.Past, c.Way, p.Own)
	p.Blackout = time.Duration(float64(p.Own)*slower) + p.Link
	if n := len(rounds); n >= 1 {
		last := rounds[n-1].Files
		p.File = last.Longest
		p.FileCost = time.Duration((float64(look)*slower + float64(seconds(files/p.Rate))) * float64(last.LongestTook) / float64(max(last.Took, 1)))
	}
	return p
}

// crowded returns the factor by which other programs slow a cut-over down, by the lower quartile of the last rounds'
// loads: the tree's clients and the copy itself add to single readings.
func crowded(rounds []Round) float64 {
	const last = 8
	var loads []float64
	for _, r := range rounds[max(0, len(rounds)-last):] {
		loads = append(loads, r.Load)
	}
	slices.Sort(loads)
	if load := loads[len(loads)/4]; load > 1 {
		return min(1+load, mostCrowded)
	}
	return 1
}
