package api

import (
	"context"
	"net/http"

	"drover/internal/rpc/call"
)

// NewClient returns a Worker that is called through c, whose transport knows the address (link.Pool.HTTP). It returns
// the worker's own errors, or errs.Unavailable if the connection fails; the call may then have taken effect.
func NewClient(c *http.Client) Worker {
	straight := *c
	// A redirect means a malformed path, such as an empty name. Do not follow it.
	straight.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	send := func(ctx context.Context, c call.Call[Calls]) error { return c.Send(ctx, &straight) }
	return client{proxy{call.Proxy[Calls]{Table: table, Do: send}}, &straight}
}

// client sends each call as its directive says. Its own methods are for irregular calls.
type client struct {
	Calls
	http *http.Client
}

func (c client) Judge(ctx context.Context, inv Inventory) ([]Finding, error) {
	findings, err := c.Calls.Judge(ctx, inv)
	CodePreviousFindings(findings)
	return findings, err
}
