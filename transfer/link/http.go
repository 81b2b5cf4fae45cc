package link

import (
	"context"
	"net"
	"net/http"
	"time"

	"drover/internal/crypto/pki"
)

// HTTP returns a client that sends every request to host over ChannelAPI, regardless of the URL's host. Calls with the
// same arguments share a client.
func (p *Pool) HTTP(address, host string) *http.Client {
	at := place{address, host}
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.clients[at]; c != nil {
		return c
	}
	c := &http.Client{
		Transport: &http.Transport{
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return p.Open(ctx, address, host, ChannelAPI)
			},
			MaxIdleConnsPerHost: 8,
			IdleConnTimeout:     30 * time.Second,
			DisableCompression:  true,
		},
		// The client can reach only this host.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	p.clients[at] = c
	return c
}

type peerKey struct{}

// ConnContext stores the peer in the context for PeerFrom. Use it as http.Server.ConnContext.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	if peer, ok := PeerOf(c); ok {
		return context.WithValue(WithPeer(ctx, peer), connKey{}, c)
	}
	return ctx
}

type connKey struct{}

// StillAdmitted reports whether the request's peer is still accepted, according to Options.Removed.
func StillAdmitted(ctx context.Context) bool {
	c, ok := ctx.Value(connKey{}).(*Conn)
	return !ok || c.server == nil || !c.server.removed(c.who)
}

// WithPeer returns a context that names peer as the caller.
func WithPeer(ctx context.Context, peer pki.Principal) context.Context {
	return context.WithValue(ctx, peerKey{}, peer)
}

// PeerFrom returns the caller stored in ctx.
func PeerFrom(ctx context.Context) (pki.Principal, bool) {
	peer, ok := ctx.Value(peerKey{}).(pki.Principal)
	return peer, ok
}
