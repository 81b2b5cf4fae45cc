package link

import (
	"context"
	"net"
	"net/http"
	"time"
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
