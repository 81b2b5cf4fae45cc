package points

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"drover/internal/crypto/pki"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// watchedConn is a connection that calls a function when it is closed.
type watchedConn struct {
	net.Conn
	closing func()
}

func (c watchedConn) Close() error {
	defer c.closing()
	return c.Conn.Close()
}

func TestOppositeMovesLoseNoPoint(t *testing.T) {
	b := newBed(t, "beta", "gamma")
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	want := b.read(b.quiet("beta").Points("db")[0])
	move := func(from, to string) MoveConfig {
		return MoveConfig{Host: from, Epoch: 4, To: workerapi.PointHost{Peer: workerapi.Peer{Host: to}}, Key: b.key, Dial: b.cfg.Dial}
	}
	var back error
	there := move("beta", "gamma")
	there.Dial = func(ctx context.Context, to workerapi.PointHost, sent pki.Transfer) (net.Conn, error) {
		conn, err := b.cfg.Dial(ctx, to, sent)
		return watchedConn{conn, sync.OnceFunc(func() { back = b.store("gamma").Move(ctx, "db", move("gamma", "beta")) })}, err
	}
	if err := b.store("beta").Move(t.Context(), "db", there); err != nil || errs.KindOf(back) != errs.Conflict {
		t.Errorf("there: %v; back: %v", err, back)
	}
	if all := b.store("gamma").Points("db"); len(all) == 0 || b.read(all[0]) != want {
		t.Errorf("gamma has %+v", all)
	}
}
