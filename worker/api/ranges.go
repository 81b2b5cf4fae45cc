package api

import (
	"context"
	"net/http"

	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/rpc"
)

// RangeChecker is the call that precedes a new cluster network. The result of NewClient has it; use RangeCheckerOf. An
// older worker answers with rpc.ErrUnknownCall.
type RangeChecker interface {
	// CheckRange fails with errs.Conflict if an address or a route of the host conflicts with a new network.
	CheckRange(ctx context.Context, n routes.Network) error
}

// RangeCheckerOf returns the RangeChecker of w. If it has none, the call fails with errs.Unavailable.
func RangeCheckerOf(w Worker) RangeChecker {
	if r, ok := w.(RangeChecker); ok {
		return r
	}
	return client{&http.Client{Transport: rpc.Refusing{Err: errs.New(errs.Unavailable, "this worker has no networks")}}}
}

func (c client) CheckRange(ctx context.Context, n routes.Network) error {
	return c.call(ctx, "POST", "/v1/ranges/check", n, nil)
}

func rangeCalls(mux *http.ServeMux, w RangeChecker) {
	rpc.Handle(mux, "POST /v1/ranges/check", func(r *http.Request, n routes.Network) (rpc.None, error) {
		return rpc.None{}, w.CheckRange(r.Context(), n)
	})
}
