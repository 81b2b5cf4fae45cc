package worker

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/transfer/link"
	"drover/transfer/link/linkserver"
	workerapi "drover/worker/api"
)

// serve answers coordinators' calls and other workers' channels, until ctx is done.
func (a *Agent) serve(ctx context.Context, g *errgroup.Group, l net.Listener) {
	server := linkserver.NewServer(a.cfg.Identity, linkserver.Options{Transfers: true, Log: a.log})
	a.certs.Server = server
	calls := server.Listener(link.ChannelAPI, func(p pki.Principal) bool { return p.Role == pki.RoleCoordinator })
	transfers := func(p pki.Principal) bool { return p.Role == pki.RoleTransfer }
	pages := server.Listener(link.ChannelPages, transfers)
	files := server.Listener(link.ChannelFiles, transfers)
	points := server.Listener(link.ChannelPoints, transfers)
	promises := server.Listener(promisesChannel, func(p pki.Principal) bool { return p.Role == pki.RoleWorker })
	api := &http.Server{
		Handler:           a.handler(),
		ConnContext:       link.ConnContext,
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ReadHeaderTimeout: 10 * time.Second,
		ErrorLog:          slog.NewLogLogger(a.log.Handler(), slog.LevelWarn),
	}
	g.Go(func() error { return server.Serve(ctx, l) })
	g.Go(func() error { return unlessClosed(ctx, api.Serve(calls)) })
	g.Go(func() error { return unlessClosed(ctx, a.takeChannels(ctx, pages, a.TakePages)) })
	g.Go(func() error { return unlessClosed(ctx, a.takeChannels(ctx, files, a.TakeFiles)) })
	g.Go(func() error { return unlessClosed(ctx, a.takeChannels(ctx, points, a.pointStore.Receive)) })
	g.Go(func() error { return unlessClosed(ctx, a.servePromises(ctx, promises)) })
	context.AfterFunc(ctx, func() { api.Close() })
}

// dial opens a channel of the given type to another worker. It authenticates with permit, the certificate that the
// coordinator issued for the transfer t.
func (a *Agent) dial(ctx context.Context, channel string, to workerapi.Peer, t pki.Transfer, permit string) (net.Conn, error) {
	cert, err := pki.ParseCertificate(permit)
	if err != nil {
		return nil, errs.New(errs.Forbidden, "send %s: no certificate came with the migration: %w", t, err).WithNext("run the same release of drover everywhere")
	}
	return a.pool.OpenApart(ctx, link.AsSource(a.certs.Identity(), cert), to.Address, pki.Worker(to.Host).String(), channel)
}

// takeChannels accepts channels from sources and passes each to take.
func (a *Agent) takeChannels(ctx context.Context, l net.Listener, take func(context.Context, pki.Transfer, net.Conn) error) error {
	context.AfterFunc(ctx, func() { l.Close() })
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		sent, ok := link.TransferOf(conn)
		if !ok {
			conn.Close()
			continue
		}
		go func() {
			defer conn.Close()
			if err := take(ctx, sent, conn); err != nil {
				a.log.Warn("a source's channel ended", "migration", sent.Migration, "from", sent.Source, "error", err)
			}
		}()
	}
}

// unlessClosed returns err, or nil if it was caused by shutdown.
func unlessClosed(ctx context.Context, err error) error {
	if ctx.Err() != nil || errors.Is(err, http.ErrServerClosed) || errors.Is(err, net.ErrClosed) {
		return nil //nolint:nilerr // it ended because it was told to
	}
	return err
}
