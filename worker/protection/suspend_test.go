package protection

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"drover/internal/crypto/pki"
	"drover/testenv/testwait"
	workerapi "drover/worker/api"
)

var everySecond = workerapi.Protection{Epoch: 1, Every: time.Second, To: []workerapi.PointHost{{Peer: workerapi.Peer{Host: "beta"}}}}

// guardDialling returns a guard whose points call begun, and then fail.
func guardDialling(t *testing.T, begun func()) *Guard {
	g := NewGuard(GuardConfig{
		Host: "alpha", Log: slog.New(slog.DiscardHandler),
		Dial: func(context.Context, workerapi.PointHost, pki.Transfer) (net.Conn, error) {
			begun()
			return nil, errors.New("it is dead")
		},
	})
	t.Cleanup(g.Close)
	return g
}

func TestAnOrderThatArrivesWhileAMoveOpensTakesNoPoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var begun atomic.Int32
		g := guardDialling(t, func() { begun.Add(1) })
		resume := g.Suspend("db")
		if err := g.Protect("db", everySecond); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour) //nolint:forbidigo // a bubble's time
		if n := begun.Load(); n != 0 {
			t.Fatalf("%d points were begun", n)
		}
		resume()
		time.Sleep(time.Minute) //nolint:forbidigo // a bubble's time
		if begun.Load() == 0 {
			t.Error("no point follows")
		}
	})
}

func TestAMoveWaitsForThePointOfAnOrderThatHasJustEnded(t *testing.T) {
	begun, goOn := make(chan struct{}), make(chan struct{})
	g := guardDialling(t, func() { close(begun); <-goOn })
	if err := g.Protect("db", everySecond); err != nil {
		t.Fatal(err)
	}
	<-begun
	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	if err := g.Unprotect(impatient, "db"); err == nil {
		t.Fatal("the point has ended")
	}
	var ended atomic.Bool
	suspended := make(chan bool)
	go func() {
		g.Suspend("db")
		suspended <- ended.Load()
	}()
	testwait.Until(t, "Suspend has found the point", func() bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		for w := range g.running {
			return !w.restsUntil.IsZero()
		}
		return false
	})
	ended.Store(true)
	close(goOn)
	if !<-suspended {
		t.Error("the move has gone on beside a point")
	}
}
