package move

import (
	"slices"
	"time"

	workerapi "drover/worker/api"
)

// The ways to send a tree's memory in a cut-over.
const (
	wayWatched  = "watched"  // the tracker names the changed pages, CRIU leaves the memory out
	wayCompared = "compared" // CRIU leaves the memory out, every page is read and compared
	wayImaged   = "imaged"   // CRIU hands the memory over, and rebuilds the tree from images
)

// Costs models the time that one way takes on the hosts, excluding the link. eachMapping is added per mapping.
type Costs struct {
	Way  string
	Past []workerapi.PastMove // used to calibrate the constants

	fixed  time.Duration // to freeze, write the state that is not memory, agree on the verdict and release
	page   time.Duration // for each page of the tree, clean or dirty
	dirty  time.Duration // for each page that is read in the freeze
	shared time.Duration // for each page of shared memory, in addition
	// hidden is how long the link can send while CRIU dumps, at no cost to the blackout.
	hidden time.Duration
}

// perGiB converts a time for a GiB into one for a page.
func perGiB(d time.Duration) time.Duration { return d / (1 << 18) }

// Costs by way, as measured with CRIU 4.2 (make bench, two cores that carry both hosts and the load). correction adapts
// them to hosts that are slower or faster.
var (
	// watched scans and lists every page, hashes shared memory, and reads only the changed pages.
	watched = Costs{
		Way: wayWatched, fixed: 45 * time.Millisecond, page: perGiB(25 * time.Millisecond), dirty: perGiB(1000 * time.Millisecond),
		shared: perGiB(120 * time.Millisecond), hidden: 20 * time.Millisecond,
	}
	// compared also reads all pages and compares their digests.
	compared = Costs{Way: wayCompared, fixed: watched.fixed, page: watched.page + perGiB(250*time.Millisecond), dirty: watched.dirty}
	// imaged gets all pages from CRIU, compares them, and restores from images.
	imaged = Costs{Way: wayImaged, fixed: watched.fixed, page: perGiB((400 + 230 + 450) * time.Millisecond), dirty: perGiB(1500 * time.Millisecond)}
)

const (
	// eachMapping is the time that the kernel and CRIU need to dump and restore one mapping (see engine/criu). Most are
	// of libraries, whose relocated pages go through CRIU's images.
	eachMapping = 70 * time.Microsecond
	// eachProcess is CRIU's work on a process, in the dump and in the restore.
	eachProcess = 5 * time.Millisecond
	// The same for the parts of a TreeShape.
	eachThread      = 600 * time.Microsecond
	eachSocket      = 200 * time.Microsecond
	eachDescriptor  = 30 * time.Microsecond
	eachPlainThread = 300 * time.Microsecond
	eachCarried     = 12 * time.Microsecond
	eachRebuilt     = 10 * time.Microsecond
	// plainShare is what a plain fork and its mappings cost, relative to CRIU's work on them.
	plainShare = 0.3
	// trips is the number of round trips for the verdict. The coordinators are assumed to be as far away as the target.
	trips = 2
	// coarseShare is what a page costs that is read and found unchanged, relative to a dirty one.
	coarseShare = 0.25
	// largeTree is how many times the fixed costs a tree must take, without any writes, to count as large.
	largeTree = 4
	// maxCrowded caps the slowdown expected from other programs.
	maxCrowded = 3
	// defaultPageWire is what a page takes on the wire until it has been measured, in bytes.
	defaultPageWire = 4096 + 64
	// defaultRate is the link's rate until it has been measured, in bytes a second: a gigabit.
	defaultRate = 110e6
	// granting is how long the tree goes on writing after its last round: the leader is asked, and CRIU started.
	granting = 40 * time.Millisecond
	// seizing is how long it goes on writing after a catch-up round.
	seizing = 10 * time.Millisecond
	// shortRound is how long a round must have sent to show that the link has become slower.
	shortRound = 100 * time.Millisecond
	// minSample is the fewest bytes from which a round gives a meaningful link rate.
	minSample = 1 << 20
)

// TreeShape counts what CRIU dumps and restores one by one, apart from processes and mappings.
type TreeShape struct {
	Threads     int // without the first of each process
	Descriptors int // in all processes
	Sockets     int // each once
	// Carried are those of the sockets that drover moves itself, and Rebuilt those of them that the target has to build in the
	// pause.
	Carried, Rebuilt int
	// PlainThreads are those of the threads, and PlainForks those of the processes, that drover is likely to move itself.
	PlainThreads, PlainForks int
}

func (s TreeShape) cost() time.Duration {
	carried := min(s.Carried, s.Sockets) // they are counted at different times
	return time.Duration(s.Threads-s.PlainThreads)*eachThread + time.Duration(s.PlainThreads)*eachPlainThread +
		time.Duration(s.Descriptors-carried)*eachDescriptor + time.Duration(s.Sockets-carried)*eachSocket +
		time.Duration(carried)*eachCarried + time.Duration(min(s.Rebuilt, carried))*eachRebuilt
}

// processesCost returns the time for that many processes and mappings. It takes the mappings to be spread evenly.
func (s TreeShape) processesCost(processes, mappings uint64) time.Duration {
	plain := min(1, float64(s.PlainForks)/float64(max(processes, 1)))
	return time.Duration(float64(time.Duration(processes)*eachProcess+time.Duration(mappings)*eachMapping) * (1 - plain*(1-plainShare)))
}

// FilesCost is a round's work on the tree's mirrored files.
type FilesCost struct {
	Listening time.Duration // setting up kernel page cache events; not repeated in the freeze
	Sent      int64         // bytes
	Took      time.Duration // scanning and sending
	Look      time.Duration // part of Took not spent waiting for the link
	Paced     time.Duration // part of Took spent yielding the CPU

	Longest     string        // the file that took longest, as the workload sees it
	LongestTook time.Duration // part of Took
}

// pageWire estimates the wire bytes of the round's pages. The compression ratio of its files is unknown.
func (r RoundCost) pageWire() float64 {
	const least = 64 // bytes per page
	return max(float64(r.WireBytes)-float64(r.Files.Sent), least*float64(r.PagesSent))
}

// filesWire estimates the wire bytes of the round's files.
func (r RoundCost) filesWire() float64 { return min(float64(r.Files.Sent), float64(r.WireBytes)) }

// sending returns the time in which the round could use the link.
func (r RoundCost) sending() time.Duration {
	return r.Took - r.Paced - r.Files.Paced - r.Files.Look - r.Files.Listening
}

// reading estimates the time that the round needed to read and hash memory.
func (r RoundCost) reading() time.Duration {
	return max(r.Scanning, time.Duration(r.Track.Emitted+r.Track.Again)*watched.dirty)
}

// RoundCost is a finished round and the conditions it was made under.
type RoundCost struct {
	workerapi.Round
	Since    time.Duration // between the starts of the previous round and this one
	Throttle int           // in force during Since, in percent
	Limit    int64         // of bandwidth, in bytes a second; 0 is none
	Files    FilesCost
	Shape    TreeShape
	Load     float64       // other programs' threads for each CPU, when it began
	Trip     time.Duration // the shortest round trip to the target so far
	Scanning time.Duration // part of Took that the tracker spent finding and reading pages
	Closing  bool          // it did not yield the CPU
	Paced    time.Duration // part of Took spent yielding the CPU outside FilesCost, which the freeze never does
}

// Prediction estimates a cut-over that starts after the rounds so far.
type Prediction struct {
	Blackout  time.Duration
	Own, Link time.Duration // uncalibrated host time, and time on the link
	Changes   time.Duration // the part of Blackout caused by the tree's writes
	DirtyRate float64       // pages a second
	Rate      float64       // of the link, bytes a second
	idle      time.Duration // Blackout if the tree wrote nothing
	least     time.Duration // idle if the hosts had nothing else to do
	Floor     time.Duration // least without the search for changed files: no round, wait or throttle shortens it
	large     bool          // the tree's tasks, sockets and size cost much more than the fixed costs
	wire      float64       // bytes that are sent in the freeze
	pageWire  float64       // bytes that a dirty page takes on the wire

	File     string        // the costliest file
	FileCost time.Duration // part of Blackout
}

// Culprit returns the file that pushes the blackout over allowed, or that takes most of an excessive blackout. It
// returns "" if there is none.
func (p Prediction) Culprit(allowed time.Duration) string {
	if p.Blackout <= allowed || p.Blackout-p.FileCost > allowed && 2*p.FileCost < p.Blackout {
		return ""
	}
	return p.File
}

// predict estimates the blackout after these rounds, for a tree of the given number of pages. After one round the write
// rate is unknown, so all pages and files count as dirty. The last round's pages are read again in the freeze
// (track.Exact), but cost little on the wire.
func predict(rounds []RoundCost, pages uint64, c Costs) Prediction {
	p := Prediction{Rate: defaultRate, pageWire: defaultPageWire}
	sent := uint64(0)
	wire := 0.0
	measured := false
	for _, r := range rounds {
		sent += r.PagesSent
		wire += r.pageWire()
		if sending := r.sending(); r.WireBytes >= minSample && sending > 0 {
			// A short round is mostly overhead, and one that reads much and sends little is bound by the CPUs. Both can
			// only raise the estimate.
			if rate := float64(r.WireBytes) / sending.Seconds(); !measured || sending >= max(shortRound, 3*r.reading()) || rate > p.Rate {
				p.Rate = rate
				measured = true
			}
			if r.Limit > 0 && p.Rate > 0.8*float64(r.Limit) { // this measured the limit, which the freeze lifts
				p.Rate = max(p.Rate, defaultRate)
			}
		}
	}
	if sent > 0 {
		p.pageWire = wire / float64(sent)
	}
	dirty := float64(pages)
	read := float64(pages)
	mappings := uint64(0)
	files := 0.0
	scan := time.Duration(0) // wire bytes of changed files, and the time to find them
	if n := len(rounds); n >= 1 {
		mappings = rounds[n-1].Track.Mappings
		files = rounds[n-1].filesWire()
	}
	if n := len(rounds); n >= 2 {
		last := rounds[n-1]
		p.DirtyRate = float64(last.Track.Emitted) / max(last.Since, time.Millisecond).Seconds()
		unthrottled := p.DirtyRate * 100 / float64(100-last.Throttle) // from the end of the throttle to the freeze
		ahead := granting
		if c.Way != wayImaged && catchesUp(rounds) {
			ahead = seizing
		}
		dirty = min(dirty, p.DirtyRate*last.Took.Seconds()+unthrottled*ahead.Seconds())
		read = min(read, dirty+float64(last.Track.Emitted)+coarseShare*float64(last.Track.Coarse))
		if last.PagesSent > 0 { // mostly patches against the previous round
			p.pageWire = last.pageWire() / float64(last.PagesSent)
		}
		files = last.filesWire() / max(last.Since, time.Millisecond).Seconds() * (last.Took + granting).Seconds()
		scan = last.Files.Look
	}
	p.Own = c.fixed + time.Duration(pages)*c.page + time.Duration(read)*c.dirty + scan
	p.wire = dirty*p.pageWire + files
	p.Link = seconds(p.wire / p.Rate)
	p.Changes = time.Duration(read)*c.dirty + p.Link
	p.Link = max(0, p.Link-c.hidden)
	reading := float64(time.Duration(read) * c.dirty)
	sending := p.Link      // what the writes cost
	var bare time.Duration // Own without writes, files and load
	if n := len(rounds); n >= 1 {
		p.Own += rounds[n-1].Shape.processesCost(uint64(rounds[n-1].Track.Processes), mappings) + time.Duration(rounds[n-1].Track.Shared)*c.shared
		p.Own += rounds[n-1].Shape.cost()
		bare = p.Own - scan - time.Duration(reading)
		p.Own = time.Duration(float64(p.Own-scan)*crowded(rounds)) + scan
		reading *= crowded(rounds)
		p.Link += trips * rounds[n-1].Trip
	}
	slower := correction(c.Past, c.Way, p.Own)
	p.Blackout = time.Duration(float64(p.Own)*slower) + p.Link
	p.Floor = time.Duration(float64(bare) * slower)
	p.large = bare > largeTree*c.fixed
	p.idle = p.Blackout - time.Duration(reading*slower) - sending
	if n := len(rounds); n >= 1 {
		p.least = time.Duration(float64(p.idle) / crowded(rounds))
		last := rounds[n-1].Files
		p.File = last.Longest
		p.FileCost = time.Duration((float64(scan)*slower + float64(seconds(files/p.Rate))) * float64(last.LongestTook) / float64(max(last.Took, 1)))
	}
	return p
}

// crowded returns the slowdown caused by other programs. It uses the lower quartile of recent loads, because the tree's
// clients and the copying inflate single readings.
func crowded(rounds []RoundCost) float64 {
	const last = 8
	var loads []float64
	for _, r := range rounds[max(0, len(rounds)-last):] {
		loads = append(loads, r.Load)
	}
	slices.Sort(loads)
	if load := loads[len(loads)/4]; load > 1 {
		return min(1+load, maxCrowded)
	}
	return 1
}
