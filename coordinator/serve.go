package coordinator

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httputil"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/members"
	"drover/coordinator/node"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/generation"
	"drover/internal/rpc"
	"drover/transfer/link"
)

func (c *Coordinator) serveAPI(ctx context.Context) error {
	s := &http.Server{
		Handler:           c.Handler(),
		ConnContext:       link.ConnContext,
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		<-ctx.Done()
		s.Close()
	}()
	err := s.Serve(c.api)
	if ctx.Err() != nil || errors.Is(err, http.ErrServerClosed) {
		<-done
		return nil //nolint:nilerr // it was told to end: the listener's end is how that shows
	}
	return err
}

// Handler returns the API handler for the caller that link.PeerFrom names. A follower forwards calls to the leader.
func (c *Coordinator) Handler() http.Handler {
	own := c.ownHandler()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		generation.Stamp(w.Header(), c.node.Generation())
		caller, forwarded, err := callerOf(r)
		if !forwarded && caller.Role != pki.RoleCoordinator && !link.StillAdmitted(r.Context()) {
			c.members.Links.Sweep()
			panic(http.ErrAbortHandler) //nolint:forbidigo // net/http's way to hang up: the caller connects again, and is told then
		}
		if err == nil && forwarded {
			if err = c.members.StillMay(caller); err != nil && c.lead.Load() == nil {
				err = c.node.NoLeader() // its record may lag, and is empty after a start
			}
		}
		if err != nil {
			rpc.WriteError(w, err)
			return
		}
		leader := c.node.Leader()
		switch {
		case r.URL.Path == members.SelfPath:
			c.members.ServeSelf(w, caller)
		case r.URL.Path == members.GreetingPath:
			c.members.ServeGreeting(w, r, caller)
		case r.URL.Path == members.ReplacedPath:
			c.members.ServeReplaced(w, r, caller)
		case r.URL.Path == members.KeyPath:
			c.members.ServeKey(w, r, caller)
		case r.URL.Path == RelayPath:
			c.relay.ServeRelay(w, r, caller)
		case c.lead.Load() != nil, r.URL.Path == api.PulsePath,
			leader.Name == "" && answeredWithoutLeader(r.URL.Path): // status calls must work during an outage
			own.ServeHTTP(w, r.WithContext(link.WithPeer(r.Context(), caller)))
			if l := c.lead.Load(); l != nil && caller.Role == pki.RoleOperator && mayChange(r) {
				l.status.Invalidate()
			}
		case leader.Name == "" || leader.Name == c.cfg.Name || forwarded:
			rpc.WriteError(w, c.node.NoLeader())
		default:
			c.forward(caller, leader.Name, leader.Address).ServeHTTP(w, r)
		}
	})
}

// ownHandler returns the handler of the calls that this coordinator answers itself.
func (c *Coordinator) ownHandler() http.Handler {
	usual := api.NewHandler(c.API(), c.authorize)
	pods := podRoleHandler(c.API(), usual) // no need admits the role pods
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p, _ := link.PeerFrom(r.Context()); p.Role == pki.RoleOperator && p.Level == pki.LevelPods {
			pods.ServeHTTP(w, r)
		} else {
			usual.ServeHTTP(w, r)
		}
	})
}

// callerOf returns the request's caller: the peer, or the principal named by a forwarding coordinator.
func callerOf(r *http.Request) (caller pki.Principal, forwarded bool, err error) {
	peer, ok := link.PeerFrom(r.Context())
	if !ok {
		return peer, false, errs.New(errs.Forbidden, "nobody is known to have asked for %s", r.URL.Path)
	}
	named := r.Header.Get(node.CallerHeader)
	if peer.Role != pki.RoleCoordinator || named == "" {
		return peer, false, nil
	}
	caller, err = pki.ParsePrincipal(named)
	return caller, true, err
}

// forward passes a call on to the leader, each piece of the answer as it comes.
func (c *Coordinator) forward(caller pki.Principal, name, address string) http.Handler {
	return &httputil.ReverseProxy{
		Transport:     c.node.Peer(name, address).Transport,
		FlushInterval: -1,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme, p.Out.URL.Host = "http", "drover"
			p.Out.Header.Set(node.CallerHeader, caller.String())
			endAtLength(p.Out)
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() != nil {
				return // nobody waits for an answer
			}
			rpc.WriteError(w, errs.New(errs.Unavailable, "coordinator %s cannot reach the leader %s at %s: %w", c.cfg.Name, name, address, err).
				WithNext("try again: another leader is elected within seconds"))
		},
	}
}

// endAtLength keeps a forwarded request from reading beyond its body's length. The server closes the body when the answer
// begins, and the transport would take the error of a later read for a reason to cut that answer off.
func endAtLength(out *http.Request) {
	if out.ContentLength > 0 {
		out.Body = io.NopCloser(io.LimitReader(out.Body, out.ContentLength))
	}
}

// authorize says whether the caller may use routes with that need, by their role or by a right of their own.
func (c *Coordinator) authorize(ctx context.Context, need api.Need) error {
	if _, named := link.PeerFrom(ctx); named && need == api.NeedLogs && node.MayReadLogs(ctx, c.node) {
		return nil
	}
	return authorize(ctx, need)
}

// authorize says whether the caller's role may use routes with that need.
func authorize(ctx context.Context, need api.Need) error {
	p, ok := link.PeerFrom(ctx)
	if ok && need.Admits(p) {
		return nil
	}
	if need == api.NeedLogs {
		return mayNotReadLogs(p)
	}
	err := errs.New(errs.Forbidden, "%s may not do this: it takes a caller of the role %s", p, need)
	if p.Role == pki.RoleOperator && (need == api.NeedMover || need == api.NeedOperator || need == api.NeedAdmin) {
		return err.WithNext("ask an admin: drover operator set %s --role %s --key FILE", p.Name, need)
	}
	return err
}

// mayChange reports whether a request may change what the snapshots show.
func mayChange(r *http.Request) bool {
	return r.Method != http.MethodGet && r.URL.Path != "/v1/overview"
}

// answeredWithoutLeader reports whether a coordinator answers a path by itself while nobody leads.
func answeredWithoutLeader(path string) bool {
	return path == "/v1/cluster" || path == "/v1/overview" || path == "/v1/health"
}
