package points

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"drover/internal/crypto/blocksum"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
)

// Taker takes the points of one tree, one after the other.
type Taker interface {
	// Take writes to out the changes from the previous point to a new one, or everything on the first call. After an
	// error the Taker is unusable. with synchronises the point with those of other trees.
	Take(ctx context.Context, out io.Writer, with *barrier.Party) (Taken, error)
	Close()
}

// SenderConfig is what the Senders of one host have in common.
type SenderConfig struct {
	Host string // this one
	// Dial opens a channel to a host that keeps points.
	Dial    func(ctx context.Context, to workerapi.PointHost, t pki.Transfer) (net.Conn, error)
	Numbers *Numbers
	Log     *slog.Logger
}

// Sender sends the points of one workload to the hosts that keep them. It is not safe for concurrent use.
type Sender struct {
	SenderConfig
	Workload string
	// OnHost is told for each point whether a host has stored it. err is nil if it has.
	OnHost func(host string, err error)

	base    time.Time            // the instant of the last point; zero if the next is a full one
	slow    bool                 // the last point went over a slow link
	resting map[string]time.Time // hosts that get no points until then
}

var (
	// ErrNeedsAll says that a host does not have the point before, so that only a full one will do. See Sender.StartOver.
	ErrNeedsAll = errors.New("the point before is not there")
	// ErrApart says that not every host has the new point that should have it.
	ErrApart = errors.New("a host does not have the newest point")
)

const (
	// dialTime is how long a host may take to be reached: the others wait for it.
	dialTime = 5 * time.Second
	// restHost is how long a host that failed to take a point is skipped, unless it is the only one. It may need a full
	// point, which all the others would then receive too.
	restHost = time.Minute
)

// StartOver makes the next point a full one. Its Taker must be a new one.
func (s *Sender) StartOver() { s.base = time.Time{} }

// Delivery is one point on its way to the hosts that have accepted it. The caller closes it.
type Delivery struct {
	sender  *Sender
	order   workerapi.Protection
	hosts   []*sending
	lacking error // why other hosts do not get it

	Bytes int64 // sent to all of them; Send sets it
}

// Offer announces a point to the hosts of an order. It fails if none accepts it, and with ErrNeedsAll.
func (s *Sender) Offer(ctx context.Context, order workerapi.Protection) (*Delivery, error) {
	what := offer{
		Workload: s.Workload, Epoch: order.Epoch, Source: s.Host, Base: s.base, Keep: order.Keep, With: order.With, Key: order.Key,
		Wrapped: order.Wrapped, Offsite: order.Offsite, Order: order.Order, Line: order.Line, Branch: order.Branch,
	}
	if !slices.ContainsFunc(order.To, func(to workerapi.PointHost) bool { return !time.Now().Before(s.resting[to.Host]) }) {
		clear(s.resting) // skipping them all would spare nobody
	}
	d := &Delivery{sender: s, order: order}
	for _, to := range order.To {
		if len(order.To) > 1 && order.Hold == 0 && time.Now().Before(s.resting[to.Host]) {
			d.lacking = errors.Join(d.lacking, errs.New(errs.Unavailable, "%s could not take the last one; it is tried again within %s", to.Host, restHost))
			continue
		}
		host, err := s.offerTo(ctx, to, what)
		switch {
		case errors.Is(err, ErrNeedsAll):
			d.Close()
			return nil, err
		case err != nil:
			d.lacking = errors.Join(d.lacking, err)
			s.OnHost(to.Host, err)
		default:
			d.hosts = append(d.hosts, host)
		}
	}
	if len(d.hosts) == 0 {
		return nil, d.lacking
	}
	return d, nil
}

func (s *Sender) offerTo(ctx context.Context, to workerapi.PointHost, what offer) (*sending, error) {
	dialing, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	conn, err := s.Dial(dialing, to, pki.Transfer{
		Migration: migration.ID(what.Workload), Epoch: what.Epoch, Source: s.Host, Target: to.Host, Direction: pki.Points,
	})
	if err != nil {
		return nil, errs.Wrap(err, "reach %s at %s", to.Host, to.Address)
	}
	key := blocksum.NewKey()
	what.SumKey = key[:]
	host, err := offerTo(ctx, to.Host, conn, what)
	if err != nil {
		conn.Close()
		return nil, err
	}
	return host, nil
}

// Send has taker write a point, and returns when the hosts have stored it. ErrApart means that only some have, and ErrAlone
// that the other workloads of with have no point of the same instant.
func (d *Delivery) Send(ctx context.Context, taker Taker, with *barrier.Party) (Taken, error) {
	s := d.sender
	out, err := compressed(d.hosts, s.slow)
	if err != nil {
		return Taken{}, err
	}
	taken, err := taker.Take(ctx, out, with)
	if err := errors.Join(err, out.Close()); err != nil {
		for _, host := range d.hosts {
			if host.err != nil && ctx.Err() == nil {
				s.OnHost(host.host, host.err)
			}
		}
		return taken, err
	}
	s.slow = slices.ContainsFunc(d.hosts, (*sending).isSlow)
	if stored := d.finish(taken); stored == 0 {
		return taken, d.lacking
	}
	if d.lacking != nil {
		err = errors.Join(ErrApart, d.lacking)
	}
	s.base = taken.Time
	if with != nil {
		err = errors.Join(err, d.share(ctx, with))
	}
	return taken, err
}

// finish ends the point on all hosts, and returns how many have stored it.
func (d *Delivery) finish(taken Taken) (stored int) {
	s, number := d.sender, d.number()
	var ends sync.WaitGroup
	for _, host := range d.hosts {
		d.Bytes += host.frames.n
		if host.err != nil {
			continue
		}
		host.hold = taken.Hold(d.order)
		host.number = number
		host.contents = taken.Contents
		host.started = taken.Started
		ends.Go(func() { host.err = host.finish(taken.Time) })
	}
	ends.Wait()
	for _, host := range d.hosts {
		s.OnHost(host.host, host.err)
		if host.err == nil {
			stored++
			continue
		}
		d.lacking = errors.Join(d.lacking, host.err)
		if s.resting == nil {
			s.resting = map[string]time.Time{}
		}
		s.resting[host.host] = time.Now().Add(restHost)
	}
	return stored
}

// number returns the point's number, which exceeds that of each point that the hosts have.
func (d *Delivery) number() uint64 {
	stored := uint64(0)
	for _, host := range d.hosts {
		stored = max(stored, host.number)
	}
	n, err := d.sender.Numbers.next(stored)
	if err != nil {
		d.sender.Log.Debug("the numbers of restore points are not saved", "error", err)
	}
	return n
}

// share waits until the others' points are whole too, and tells the hosts that have this one what came of it.
func (d *Delivery) share(ctx context.Context, with *barrier.Party) error {
	err := with.Whole(ctx)
	for _, host := range d.hosts {
		if host.err == nil {
			_ = say(host.conn, verdict{Shared: err == nil}) // a host that misses it keeps the previous point too
		}
	}
	return err
}

// Close ends the connections.
func (d *Delivery) Close() {
	for _, host := range d.hosts {
		host.conn.Close()
	}
}

// ErrOver means that the workload no longer runs on this host, so no more points are taken.
var ErrOver = errors.New("it does not run here any more")

// Taken describes a point that was taken.
type Taken struct {
	Time   time.Time     // its instant
	Pause  time.Duration // how long the tree was paused
	Output *HeldOutput   // nil unless the point has the connections

	Stops   int // workload.Points.Stops
	Stopped time.Duration

	Contents workerapi.Contents
	Started  time.Time // workerapi.Point.Started
}

// Hold returns the Point.Hold of a point that was taken under an order.
func (t Taken) Hold(order workerapi.Protection) uint64 {
	if t.Output == nil {
		return 0
	}
	return order.Hold
}
