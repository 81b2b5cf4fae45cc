package move

import (
	"cmp"
	"context"
	"time"

	"drover/engine/image"
	"drover/engine/tasks"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/transfer"
	workerapi "drover/worker/api"
	"drover/worker/files/mirror"
	"drover/worker/host/pace"
)

// paceEvery is how many bytes a round reads between two checks of its CPU time. A check costs more than a page does.
const paceEvery = 256 << 10

// round sends the memory and files that changed since the previous round, while the tree runs.
func (c *precopy) round(ctx context.Context) error {
	load, shape := c.load(), c.shape()
	n, begun := c.s.progress().Round+1, time.Now()
	since, throttle := begun.Sub(c.lastBegan), c.lastThrottle
	c.lastBegan, c.lastThrottle = begun, c.s.progress().Throttle
	reporter := &roundReporter{s: c.s, out: c.out, round: n, pages: uint64(max(c.s.req.Inventory.RSS, 0)) / image.PageSize}
	reported := reporter.start()
	paced := time.Duration(0)
	keepToShare := func(yield func() time.Duration) error {
		if c.grant.isGiven() {
			return cmp.Or(ctx.Err(), c.priority.set(pace.Closing))
		}
		waited, _ := c.s.host.cfg.CPU.Wait(c.grant.pending)
		paced += waited + yield()
		return ctx.Err()
	}
	offering, unpaced := time.Duration(0), paceEvery
	stats, err := c.memory.tracker.Round(ctx, func(sp image.Space, addr uint64, data []byte) error {
		defer func(since time.Time) { offering += time.Since(since) }(time.Now())
		if unpaced += len(data); unpaced >= paceEvery {
			unpaced = 0
			if err := keepToShare(c.priority.pacer.wait); err != nil {
				return err
			}
		}
		return c.out.offer(sp, addr, data)
	})
	scanning := time.Since(begun) - offering
	var cost transfer.RoundReport
	var files FilesCost
	if err == nil {
		reporter.enter(readingFiles)
		files, err = c.files.send(ctx, mirror.PassOptions{})
	}
	if err == nil {
		err = c.out.drop(stats.Gone)
	}
	if err == nil {
		reporter.enter(draining)
		cost, err = c.out.EndRound(ctx)
	}
	if err == nil {
		err = keepToShare(func() time.Duration { return c.priority.pacer.rest(c.grant.pending) }) // also paces a round that found nothing
	}
	reported()
	if err != nil {
		return errs.Wrap(err, "round %d of %s", n, c.s.req.Spec.Name)
	}
	if was := c.s.progress().Tracker; stats.Fallback != "" && (was != c.memory.tracker.Name() || n == 1) {
		c.s.publish(stats.Fallback, func(st *workerapi.SessionState) { st.Progress.Tracker = c.memory.tracker.Name() })
	}
	c.rounds = append(c.rounds, RoundCost{Since: since, Throttle: throttle, Limit: c.s.progress().Limit, Paced: paced, Closing: c.priority.current == pace.Closing, Files: files, Round: workerapi.Round{
		N: n, Track: stats.RoundReport, PagesSent: cost.PagesSent, PagesFound: cost.PagesFound, WireBytes: cost.WireBytes, Took: time.Since(begun),
	}})
	last := &c.rounds[len(c.rounds)-1]
	last.Load, last.Trip, last.Scanning, last.Shape = load, cost.Trip, scanning, shape
	if len(c.rounds) > keptRounds { // a waiting source makes any number of rounds
		c.rounds = append([]RoundCost(nil), c.rounds[1:]...)
	}
	now := c.out.Progress()
	c.s.publishProgress(func(p *workerapi.Progress) {
		p.Round, p.PagesSent, p.PagesFound, p.WireBytes, p.PagesLeft, p.TimeLeft = n, now.PagesSent, now.PagesFound, now.WireBytes, 0, 0
		p.PagesTotal = max(stats.Scanned, stats.Emitted)
		p.Rounds = p.Rounds[:0:0]
		for _, l := range c.rounds {
			p.Rounds = append(p.Rounds, l.Round)
		}
		costs := c.memory.costs()
		expected := predict(c.rounds, p.PagesTotal, costs)
		p.Expected = workerapi.Expected{Way: costs.Way, Own: expected.Own, Link: expected.Link}
		p.BlackoutGuess, p.DirtyRate, p.Rate = expected.Blackout, expected.DirtyRate, now.Rate
	})
	c.s.log.Debug("round", "round", n, "scanned", stats.Scanned, "emitted", stats.Emitted, "sent", cost.PagesSent, "wire_bytes", cost.WireBytes)
	return nil
}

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
	if c.memory.lazy() {
		shape.Carried, shape.Rebuilt = c.forecaster.quiet, c.forecaster.quiet-c.forecaster.still
	}
	if c.memory.lazy() && c.forecaster.enabled() && !c.s.host.cfg.CRIUTasks {
		shape.PlainThreads, shape.PlainForks = tasks.Estimate(pids, c.tree.Options().NoRing)
	}
	return shape
}

// catchUp sends what the tree wrote while the freeze was granted and CRIU started. CRIU waits for it, so the freeze
// follows the last round at once.
//
// These rounds leave the files alone, because the dump's options already name the tree's tmpfs mounts. They publish
// nothing, because the coordinators and the clients would handle the events during the freeze.
func (c *precopy) catchUp(ctx context.Context) error {
	if !catchesUp(c.rounds) {
		return nil
	}
	tracker := c.memory.tracker
	if exact, ok := track.AsExact(tracker); ok {
		tracker = exact // no fallback now: another tracker may need another kind of dump
	}
	inTime, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	for first := len(c.caughtUp); inTime.Err() == nil && catchesUpAgain(c.caughtUp[first:]); {
		begun := time.Now()
		stats, err := tracker.Round(ctx, c.out.offer) // an interrupted round would make the tracker start over
		if err == nil {
			err = c.out.drop(stats.Gone)
		}
		if err != nil {
			return errs.Wrap(err, "copy the last changes")
		}
		cost, err := c.out.EndRound(inTime)
		if err != nil {
			break // the freeze sends what is still queued, or finds the stream broken
		}
		c.caughtUp = append(c.caughtUp, workerapi.Round{
			Track: stats.RoundReport, PagesSent: cost.PagesSent, PagesFound: cost.PagesFound, WireBytes: cost.WireBytes, Took: time.Since(begun),
		})
	}
	return ctx.Err()
}
