package api

import (
	"context"
	"net/http"

	"drover/internal/rpc/call"
	workerapi "drover/worker/api"
)

// NewClient returns a Coordinator that calls through c (see link.Pool.HTTP). It returns the coordinator's own errors.
// If the coordinator is unreachable or the connection breaks, it returns errs.Unavailable, and the call may still have
// taken effect.
func NewClient(c *http.Client) Coordinator {
	straight := *c
	straight.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	send := func(ctx context.Context, c call.Call[Calls]) error { return c.Send(ctx, &straight) }
	return client{Through(send), &straight}
}

// Through returns a Calls that passes every call to do. It serves drover's own wrappers that treat all calls alike.
func Through(do call.Doer[Calls]) Calls { return proxy{call.Proxy[Calls]{Table: table, Do: do}} }

// client sends each call as its directive says. Its own methods are for irregular calls.
type client struct {
	Calls
	http *http.Client
}

func (c client) Discover(ctx context.Context, q UnmanagedQuery) ([]Unmanaged, error) {
	hosts, err := c.Calls.Discover(ctx, q)
	for _, host := range hosts {
		for _, s := range host.Services {
			workerapi.CodePreviousFindings(s.Why)
		}
	}
	return hosts, err
}
