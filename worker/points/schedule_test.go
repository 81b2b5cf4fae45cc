package points

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"drover/internal/crypto/pki"
	"drover/internal/model/workload"
	"drover/testenv/testwait"
	workerapi "drover/worker/api"
)

// Most tests of the store get their points from the real schedule, protection.Guard. That imports this package, so
// protection_test.go, which lies outside it, provides it.

// Schedule is protection.Guard.
type Schedule interface {
	Protect(name string, order workerapi.Protection) error
	Unprotect(ctx context.Context, name string) error
	Status(name string) *workload.Points
	Hurry(name string)
	TreeEnded(name string)
	Close()
}

// ScheduleConfig is the part of protection.GuardConfig that these tests set.
type ScheduleConfig struct {
	Log   *slog.Logger
	Taker func(ctx context.Context, name string) (Taker, error)
	Dial  func(ctx context.Context, to workerapi.PointHost, t pki.Transfer) (net.Conn, error)
}

// NewSchedule is set before the tests begin.
var NewSchedule func(ScheduleConfig) Schedule

// pauses lets a test act between two points. A point lasts as long as its connections.
type pauses struct {
	mu      sync.Mutex // is held during a pause
	open    atomic.Int32
	refuses atomic.Bool
}

// dial calls f once no pause is under way, and counts its connection until that is closed.
func (p *pauses) dial(f func() (net.Conn, error)) (net.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refuses.Load() {
		return nil, errors.New("the test wants no more points")
	}
	conn, err := f()
	if err != nil {
		return nil, err
	}
	p.open.Add(1)
	return countedConn{conn, sync.OnceFunc(func() { p.open.Add(-1) })}, nil
}

// begin waits until no point is under way, and keeps the next from beginning until end is called.
func (p *pauses) begin(t *testing.T) (end func()) {
	testwait.Until(t, "no point is under way", func() bool {
		p.mu.Lock()
		if p.open.Load() > 0 {
			p.mu.Unlock()
			return false
		}
		return true
	})
	return p.mu.Unlock
}

type countedConn struct {
	net.Conn
	closed func()
}

func (c countedConn) Close() error {
	defer c.closed()
	return c.Conn.Close()
}
