// Package linkserver is the end of a link that daemons serve: it admits peers, and hands their channels to listeners.
// Package link describes the transport. Start with Server.
package linkserver

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/transfer/link/internal/channel"
)

// Options configures a Server. The zero value admits only the cluster's certificates. Callbacks are called
// concurrently.
type Options struct {
	// Keys returns the owner of a bare key. Only the roles operator and lapsed are accepted. nil admits no bare keys.
	Keys func(ssh.PublicKey) (pki.Principal, bool)
	// Token returns the principal of a join token. Only the role join is accepted. nil admits no tokens.
	Token func(secret string) (pki.Principal, bool)
	// Transfers admits transfer certificates, with the role transfer. See TransferOf.
	Transfers bool
	// Removed reports whether a principal or its key has been removed from the cluster. It is called for each
	// connection, for each channel and by Sweep. A removed peer that asks for a channel loses its connection, and is
	// judged anew by the next one. Only a coordinator keeps it until Sweep.
	Removed func(pki.Principal, ssh.PublicKey) bool
	// Unsure says why Keys, Token and Removed may be out of date, or returns "". A person, a worker or a token that they
	// refuse is then told so, and gets errs.Unavailable instead of errs.Forbidden.
	Unsure func() string

	Log              *slog.Logger  // nil is slog.Default
	HandshakeTimeout time.Duration // 0 is 10 s
	KeepAlive        time.Duration // 0 is channel.DefaultKeepAlive
	MaxHandshakes    int           // unauthenticated connections, a quarter per address; default 256
	MaxConns         int           // connections per role, a sixteenth per user or host; default 1024
	MaxWorkers       int           // connections of all workers; default MaxConns
	// MaxChannels limits the open channels per user or host, and per connection for coordinators and sources. The
	// default is 128.
	MaxChannels int
}

func (o *Options) fill() {
	for _, d := range []struct {
		field *int
		value int
	}{{&o.MaxHandshakes, 256}, {&o.MaxConns, 1024}, {&o.MaxChannels, 128}} {
		if *d.field <= 0 {
			*d.field = d.value
		}
	}
	if o.HandshakeTimeout <= 0 {
		o.HandshakeTimeout = 10 * time.Second
	}
	if o.KeepAlive <= 0 {
		o.KeepAlive = channel.DefaultKeepAlive
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
}

// Server admits peers and hands their channels to listeners.
type Server struct {
	options    Options
	log        *slog.Logger
	handshakes *handshakes

	mu        sync.Mutex
	identity  *pki.Identity
	listeners map[string]*listener
	sessions  map[*session]struct{}
	shares    map[pki.Principal]*share
	byRole    map[string]int // number of sessions
}

// NewServer returns a server that authenticates with the identity's host certificate. Call Serve to start it.
func NewServer(identity *pki.Identity, options Options) *Server {
	options.fill()
	return &Server{
		identity:   identity,
		options:    options,
		log:        options.Log,
		handshakes: newHandshakes(options.MaxHandshakes),
		listeners:  map[string]*listener{},
		sessions:   map[*session]struct{}{},
		shares:     map[pki.Principal]*share{},
		byRole:     map[string]int{},
	}
}

// Become presents id to new connections. It closes those whose certificate comes from an authority that id does not
// trust.
func (s *Server) Become(id *pki.Identity) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.identity = id
	for ses := range s.sessions {
		if by := ses.who.signedBy; by != nil && !id.Trust.Has(by) {
			ses.under.Close()
		}
	}
}

// me returns the server's current identity.
func (s *Server) me() *pki.Identity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.identity
}

// Serve accepts connections from l until ctx is done. It then closes l, all connections and all Listeners, waits for
// them and returns nil. It returns an error only if it cannot serve at all. Call it once.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	defer s.closeListeners()
	defer l.Close()
	if err := s.me().Genuine(); err != nil { // allows expired certificates; peers reject them until renewal
		return err
	}
	if _, err := s.sshConfig(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	var grumbled time.Time
	for {
		raw, err := accept(ctx, l, s.log)
		if err != nil {
			return err
		}
		if raw == nil {
			return nil
		}
		leave, crowded := s.handshakes.enter(raw.RemoteAddr(), func() { raw.Close() })
		if crowded && time.Since(grumbled) > time.Minute {
			grumbled = time.Now()
			s.log.Warn("too many unauthenticated connections; closing the oldest", slog.String("newest", raw.RemoteAddr().String()))
		}
		all.Go(func() { s.serve(ctx, raw, leave) })
	}
}

// accept retries temporary errors, such as descriptor exhaustion or an aborted connection. It returns nil, nil when ctx
// is done.
func accept(ctx context.Context, l net.Listener, log *slog.Logger) (net.Conn, error) {
	const first = 5 * time.Millisecond
	for pause := first; ; pause = wait.Backoff(pause, first, time.Second) {
		raw, err := l.Accept()
		switch {
		case ctx.Err() != nil:
			if err == nil {
				raw.Close()
			}
			return nil, nil
		case err == nil:
			return raw, nil
		case errors.Is(err, net.ErrClosed):
			return nil, errs.New(errs.Failed, "serve at %s: %w", l.Addr(), err)
		}
		log.Warn("cannot accept a connection", slog.Any("error", err), slog.Duration("retry_in", pause))
		if !wait.Sleep(ctx, pause) {
			return nil, nil
		}
	}
}

// serve handles one connection until it ends.
func (s *Server) serve(ctx context.Context, raw net.Conn, leave func()) {
	defer leave()
	defer raw.Close()
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	// fails only on a closed connection, which the next read reports
	_ = raw.SetDeadline(time.Now().Add(s.options.HandshakeTimeout))
	config, err := s.sshConfig()
	if err != nil {
		s.log.Error("cannot serve connections: invalid host identity", slog.Any("error", err))
		return
	}
	under := channel.Watch(raw)
	conn, channels, requests, err := ssh.NewServerConn(under, config)
	if err != nil {
		s.log.Debug("a connection was not authenticated", slog.String("remote", raw.RemoteAddr().String()), slog.Any("error", err))
		return
	}
	defer conn.Close()
	who, ok := conn.Permissions.ExtraData[admissionKey{}].(admission)
	if !ok {
		s.log.Error("a connection was authenticated without a principal", slog.String("remote", raw.RemoteAddr().String()))
		return
	}
	ses := &session{server: s, who: who, conn: conn, under: under}
	if ses.crowded = s.addSession(ses); ses.crowded != "" { // refuse its channels until the handshake deadline
		s.log.Warn("connection limit exceeded", slog.String("peer", who.peer.String()), slog.String("reason", ses.crowded))
		ses.run(channels, requests)
		return
	}
	defer s.removeSession(ses)
	leave()
	_ = raw.SetDeadline(time.Time{})
	if !who.expires.IsZero() {
		defer time.AfterFunc(time.Until(who.expires), func() { conn.Close() }).Stop()
	}
	ses.run(channels, requests)
}

// Sweep closes the connections of all peers for which Options.Removed is true.
func (s *Server) Sweep() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ses := range s.sessions {
		if s.removed(ses.who) {
			ses.under.Close()
		}
	}
}
