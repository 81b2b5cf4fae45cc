package move

import (
	"cmp"
	"context"
	"slices"
	"time"

	"drover/engine/image"
	"drover/engine/tasks"
	"drover/engine/track"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/capture"
	"drover/worker/host/pace"
)

// paceEvery is how many bytes a round reads between two checks of its CPU time. A check costs more than a page does.
const paceEvery = 256 << 10

// liveRound is a round of a live move that is under way.
type liveRound struct {
	cost     RoundCost // what is known of it so far
	begun    time.Time
	reporter *roundReporter
	unpaced  int // bytes since the last check of the CPU time
}

// beginRound starts to measure and to report a round, and returns its options.
func (c *precopy) beginRound(ctx context.Context) (capture.RoundOptions, error) {
	r := &liveRound{unpaced: paceEvery}
	r.cost.Load = c.load()
	r.cost.Shape = c.shape()
	r.cost.N = c.s.progress().Round + 1
	r.begun = time.Now()
	r.cost.Since = r.begun.Sub(c.lastBegan)
	r.cost.Throttle = c.lastThrottle
	c.lastBegan = r.begun
	c.lastThrottle = c.s.progress().Throttle
	r.reporter = startReporter(c.s, c.out, r.cost.N, uint64(max(c.s.req.Inventory.RSS, 0))/image.PageSize)
	c.current = r

	options := c.files.roundOptions(r.reporter)
	options.Pace = func(bytes int) error {
		r.unpaced += bytes
		if r.unpaced < paceEvery {
			return nil
		}
		r.unpaced = 0
		return c.keepToShare(ctx, c.priority.pacer.wait)
	}
	return options, nil
}

// keepToShare waits while copying has had its share of the CPUs. Once the freeze is granted, it does not wait any more.
func (c *precopy) keepToShare(ctx context.Context, yield func() time.Duration) error {
	if c.grant.isGiven() {
		return cmp.Or(ctx.Err(), c.priority.set(pace.Closing))
	}
	waited, _ := c.s.host.cfg.CPU.Wait(c.grant.pending)
	c.current.cost.Paced += waited + yield()
	return ctx.Err()
}

// endRound waits until the target has a round, adds it to the history, and publishes it.
func (c *precopy) endRound(ctx context.Context, found capture.Round) error {
	r := c.current
	sent, err := r.reporter.drain(ctx)
	if err == nil { // this also paces a round that has found nothing
		err = c.keepToShare(ctx, func() time.Duration { return c.priority.pacer.rest(c.grant.pending) })
	}
	r.reporter.stop()
	if err != nil {
		return r.reporter.describe(err)
	}
	c.publishFallback(found.Memory.Fallback)

	cost := r.cost
	cost.Round = workerapi.Round{
		N: cost.N, Track: found.Memory.RoundReport, PagesSent: sent.PagesSent, PagesFound: sent.PagesFound, WireBytes: sent.WireBytes,
		Took: time.Since(r.begun),
	}
	cost.Limit = c.s.progress().Limit
	cost.Closing = c.priority.current == pace.Closing
	cost.Files = c.files.sink.filesCost(found)
	cost.Trip = sent.Trip
	cost.Scanning = found.Scanning
	c.rounds = append(c.rounds, cost)
	if len(c.rounds) > keptRounds { // a waiting source makes any number of rounds
		c.rounds = slices.Clone(c.rounds[1:])
	}
	c.publishRounds(max(found.Memory.Scanned, found.Memory.Emitted))
	c.s.log.Debug("round", "round", cost.N, "scanned", found.Memory.Scanned, "emitted", found.Memory.Emitted,
		"sent", sent.PagesSent, "wire_bytes", sent.WireBytes)
	return nil
}

// publishFallback says once why another tracker has taken over. why is "" if none has.
func (c *precopy) publishFallback(why string) {
	now := c.capture.Tracker.Name()
	if why != "" && (c.s.progress().Tracker != now || c.current.cost.N == 1) {
		c.s.publish(why, func(st *workerapi.SessionState) { st.Progress.Tracker = now })
	}
}

// publishRounds publishes the history of rounds, and the pause that it predicts for a tree of that many pages.
func (c *precopy) publishRounds(pages uint64) {
	now := c.out.Progress()
	costs := c.costs()
	expected := predict(c.rounds, pages, costs)
	var rounds []workerapi.Round
	for _, r := range c.rounds {
		rounds = append(rounds, r.Round)
	}
	c.s.publishProgress(func(p *workerapi.Progress) {
		p.Round = c.current.cost.N
		p.Rounds = rounds
		p.PagesTotal = pages
		p.PagesSent = now.PagesSent
		p.PagesFound = now.PagesFound
		p.PagesLeft = 0
		p.TimeLeft = 0
		p.WireBytes = now.WireBytes
		p.Rate = now.Rate
		p.Expected = workerapi.Expected{Way: costs.Way, Own: expected.Own, Link: expected.Link}
		p.BlackoutGuess = expected.Blackout
		p.DirtyRate = expected.DirtyRate
	})
}

// costs returns the cost model for the way the memory will be sent, with the past moves that calibrate it. It assumes
// that the target uses a filler, as most do.
func (c *precopy) costs() Costs {
	_, exact := track.AsExact(c.capture.Tracker)
	costs := watched
	switch {
	case !c.isLazy():
		costs = imaged
	case !exact:
		costs = compared
	}
	costs.Past = c.s.req.Past
	return costs
}

// isLazy reports whether the final dump omits the memory, so that CRIU need not read all of it during the freeze.
func (c *precopy) isLazy() bool { return c.s.req.Inventory.Engine.LazyPages && !c.capture.WasFull() }

// load measures the CPU load of other programs before a round. The last rounds before the freeze (pace.Closing) have no
// time for that, and take the lower of the two previous readings.
func (c *precopy) load() float64 {
	if n := len(c.rounds); n >= 2 && c.priority.current == pace.Closing {
		return min(c.rounds[n-1].Load, c.rounds[n-2].Load)
	}
	return pace.Load(c.tree.Tree().Cgroup)
}

// shape counts the tree's threads and descriptors, on which CRIU's time depends. The last rounds before the freeze have no
// time for that, and keep the previous count.
func (c *precopy) shape() (shape TreeShape) {
	if n := len(c.rounds); n >= 1 && c.priority.current == pace.Closing {
		return c.rounds[n-1].Shape
	}
	pids := proc.Tree(c.tree.Tree().Pid, c.tree.Tree().Cgroup)
	for _, pid := range pids {
		shape.Threads += max(0, proc.Status(pid).Int("Threads")-1)
	}
	sockets := map[uint64]bool{}
	for d := range proc.Descriptors(pids...) {
		shape.Descriptors++
		if inode, is := proc.SocketInode(d.Object()); is {
			sockets[inode] = true
		}
	}
	shape.Sockets = len(sockets)
	if c.isLazy() {
		shape.Carried = c.forecaster.quiet
		shape.Rebuilt = c.forecaster.quiet - c.forecaster.still
	}
	if c.isLazy() && c.forecaster.enabled() && !c.s.host.cfg.CRIUTasks {
		shape.PlainThreads, shape.PlainForks = tasks.Estimate(pids, c.tree.Options().NoRing)
	}
	return shape
}
