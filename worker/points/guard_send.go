package points

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"drover/internal/crypto/blocksum"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// point takes a point and sends it to its hosts. errApart means that only some hosts have it, and errAlone that the
// other workloads have no point of the same instant.
func (g *Guard) point(
	ctx context.Context, w *guarded, order workerapi.Protection, with *Party,
) (taken Taken, sent int64, err error) {
	all, lacking, err := g.offer(ctx, w, order)
	if errors.Is(err, errAll) {
		hangUp(all)
		w.letGo()
		all, lacking, err = g.offer(ctx, w, order)
	}
	defer func() { hangUp(all) }()
	if err != nil {
		return taken, 0, errors.Join(errNotBegun, err)
	}
	if w.taker == nil {
		if w.taker, err = g.cfg.Taker(ctx, w.name); err != nil {
			return taken, 0, err
		}
	}
	out, err := compressed(all, w.slow)
	if err != nil {
		return taken, 0, err
	}
	taken, err = w.taker.Take(ctx, out, with)
	if err = errors.Join(err, out.Close()); err != nil {
		for _, s := range all {
			if s.err != nil && ctx.Err() == nil {
				g.noteHost(w, s.host, s.err)
			}
		}
		return taken, 0, err
	}
	w.slow = slices.ContainsFunc(all, (*sending).isSlow)
	number := g.number(all)
	var ends sync.WaitGroup
	for _, s := range all {
		sent += s.frames.n
		if s.err == nil {
			s.hold, s.number, s.contents, s.started = taken.hold(order), number, taken.Contents, taken.Started
			ends.Go(func() { s.err = s.finish(taken.Time) })
		}
	}
	ends.Wait()
	have := 0
	for _, s := range all {
		if g.noteHost(w, s.host, s.err); s.err == nil {
			have++
			continue
		}
		lacking = errors.Join(lacking, s.err)
		w.rest(s.host)
	}
	if have == 0 {
		return taken, sent, lacking
	}
	if lacking != nil {
		err = errors.Join(errApart, lacking)
	}
	w.base = taken.Time
	if with != nil {
		err = errors.Join(err, share(ctx, all, with))
	}
	return taken, sent, err
}

// number returns the number of the point that is being sent to all.
func (g *Guard) number(all []*sending) uint64 {
	stored := uint64(0)
	for _, s := range all {
		stored = max(stored, s.number)
	}
	n, err := g.numbers.next(stored)
	if err != nil {
		g.cfg.Log.Debug("the numbers of restore points are not saved", "error", err)
	}
	return n
}

// restHost is how long a host that failed to take a point is skipped, unless it is the only one. It may need a full
// point, which all the others would then receive too.
const restHost = time.Minute

func (w *guarded) rest(host string) {
	if w.resting == nil {
		w.resting = map[string]time.Time{}
	}
	w.resting[host] = time.Now().Add(restHost)
}

// errNotBegun means that no point was started, so the next can still be incremental.
var errNotBegun = errors.New("no host takes a point")

// errApart says that not every host has the new point that should have it.
var errApart = errors.New("a host does not have the newest point")

// dialTime is how long a host may take to be reached: the others wait for it.
const dialTime = 5 * time.Second

// offer announces a point to every host, and returns those that accept it. lacking explains why the others do not. It
// fails if none accepts, and with errAll if one lacks the previous point.
func (g *Guard) offer(ctx context.Context, w *guarded, order workerapi.Protection) (all []*sending, lacking, err error) {
	what := offer{
		Workload: w.name, Epoch: order.Epoch, Source: g.cfg.Host, Base: w.base, Keep: order.Keep, With: order.With, Key: order.Key,
		Wrapped: order.Wrapped, Offsite: order.Offsite, Order: order.Order, Line: order.Line, Branch: order.Branch,
	}
	if !slices.ContainsFunc(order.To, func(to workerapi.PointHost) bool { return !time.Now().Before(w.resting[to.Host]) }) {
		clear(w.resting) // skipping them all would spare nobody
	}
	for _, to := range order.To {
		if len(order.To) > 1 && order.Hold == 0 && time.Now().Before(w.resting[to.Host]) {
			lacking = errors.Join(lacking, errs.New(errs.Unavailable, "%s could not take the last one; it is tried again within %s", to.Host, restHost))
			continue
		}
		s, err := g.offerTo(ctx, to, what)
		switch {
		case errors.Is(err, errAll):
			return all, nil, err
		case err != nil:
			lacking = errors.Join(lacking, err)
			g.noteHost(w, to.Host, err)
		default:
			all = append(all, s)
		}
	}
	if len(all) == 0 {
		return nil, nil, lacking
	}
	return all, lacking, nil
}

func (g *Guard) offerTo(ctx context.Context, to workerapi.PointHost, what offer) (*sending, error) {
	dialing, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	conn, err := g.cfg.Dial(dialing, to, pki.Transfer{
		Migration: migration.ID(what.Workload), Epoch: what.Epoch, Source: g.cfg.Host, Target: to.Host, Direction: pki.Points,
	})
	if err != nil {
		return nil, errs.Wrap(err, "reach %s at %s", to.Host, to.Address)
	}
	key := blocksum.NewKey()
	what.SumKey = key[:]
	s, err := offerTo(ctx, to.Host, conn, what)
	if err != nil {
		conn.Close()
		return nil, err
	}
	return s, nil
}

func hangUp(all []*sending) {
	for _, s := range all {
		s.conn.Close()
	}
}
