package protection

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/crypto/pki"
	workerapi "drover/worker/api"
	"drover/worker/points"
)

func TestAPointThatUnprotectCutsShortIsNoFailure(t *testing.T) {
	var logged strings.Builder
	begun := make(chan struct{}, 1)
	guard := NewGuard(GuardConfig{
		Host: "alpha", Log: slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn})),
		Taker: func(context.Context, string) (points.Taker, error) {
			return nil, errors.New("no host has taken the offer")
		},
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
