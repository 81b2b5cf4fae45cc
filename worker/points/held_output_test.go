package points

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"drover/internal/crypto/pki"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
)

// holding is a Taker whose output is held. It tells the instants of the points whose output is released.
type holding struct {
	Taker
	waiting  chan struct{}
	released chan time.Time
}

func (h holding) Take(ctx context.Context, out io.Writer, with *barrier.Party) (Taken, error) {
	taken, err := h.Taker.Take(ctx, out, with)
	taken.Output = &HeldOutput{Waiting: h.waiting, Release: func() { h.released <- taken.Time }}
	return taken, err
}

func TestOutputIsReleasedOnlyWhenAllHostsHaveItsPoint(t *testing.T) {
	b := newBed(t, "beta")
	plain, waiting, released := b.cfg, make(chan struct{}), make(chan time.Time, 100)
	b.cfg.Taker = func(ctx context.Context, name string) (Taker, error) {
		taker, err := plain.Taker(ctx, name)
		return holding{taker, waiting, released}, err
	}
	b.cfg.Dial = func(ctx context.Context, to workerapi.PointHost, sent pki.Transfer) (net.Conn, error) {
		if to.Host == "gamma" {
			return nil, errors.New("it is dead")
		}
		return plain.Dial(ctx, to, sent)
	}
	both := workerapi.Protection{Epoch: 3, Every: time.Hour, Hold: 7, To: []workerapi.PointHost{
		{Peer: workerapi.Peer{Host: "beta"}}, {Peer: workerapi.Peer{Host: "gamma"}},
	}}
	if err := b.guard.Protect("db", both); err != nil {
		t.Fatal(err)
	}
	b.until("beta has a point", func() bool { return !b.guard.Status("db").Newest.IsZero() })
	if len(released) > 0 || b.guard.Status("db").Covered {
		t.Fatal("output was released, and gamma has no point")
	}
	one := both
	one.Hold, one.To = 8, both.To[:1]
	if err := b.guard.Protect("db", one); err != nil {
		t.Fatal(err)
	}
	<-released
	waiting <- struct{}{} // the next point is due in an hour
	at := <-released
	if p := b.store("beta").Points("db")[0]; p.Time.Before(at) || p.Hold != 8 || p.Resume == "" {
		t.Errorf("the output of %s was released, and beta has %+v", at, p)
	}
	if err := b.guard.Protect("db", both); errs.KindOf(err) != errs.Conflict {
		t.Errorf("an earlier order that comes late: %v", err)
	}

	b.unprotect()
	s := b.store("beta")
	s.of("db").truncateLog(0, "damaged")
	for _, p := range s.Points("db") {
		if p.Resume != "" {
			t.Errorf("later points are lost, and %+v may be resumed", p)
		}
	}
}
