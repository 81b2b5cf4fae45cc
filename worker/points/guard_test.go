package points

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/crypto/pki"
	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

func TestAPointThatUnprotectCutsShortIsNoFailure(t *testing.T) {
	var logged strings.Builder
	begun := make(chan struct{}, 1)
	guard := NewGuard(GuardConfig{
		Host: "alpha", Log: slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn})),
		Taker: func(context.Context, string) (Taker, error) { return &model{}, nil },
		Dial: func(ctx context.Context, _ workerapi.PointHost, _ pki.Transfer) (net.Conn, error) {
			begun <- struct{}{}
			<-ctx.Done()
			return nil, ctx.Err()
		},
	})
	defer guard.Close()
	order := workerapi.Protection{Every: time.Hour, Key: keyring.NewSecret(), To: []workerapi.PointHost{{Peer: workerapi.Peer{Host: "beta"}}}}
	if err := guard.Protect("db", order); err != nil {
		t.Fatal(err)
	}
	<-begun
	if err := guard.Unprotect(t.Context(), "db"); err != nil || logged.Len() > 0 {
		t.Errorf("it ends with %v, and warns:\n%s", err, &logged)
	}
}

func TestTheTakerOfAnEndedTreeIsFreedAndTheOrderStays(t *testing.T) {
	b := newBed(t, "beta")
	b.protect(time.Hour, retention.Rule{}, "beta")
	b.until("the first point", func() bool { return !b.guard.Status("db").Newest.IsZero() })
	first := b.guard.Status("db").Newest

	b.guard.TreeEnded("db")
	b.guard.mu.Lock()
	w := b.guard.all["db"]
	b.guard.mu.Unlock()
	b.until("the taker is freed", func() bool {
		w.hands.Lock()
		defer w.hands.Unlock()
		return w.taker == nil
	})

	b.guard.Hurry("db")
	b.until("a point of the next tree", func() bool { return b.guard.Status("db").Newest.After(first) })
}
