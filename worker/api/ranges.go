package api

import (
	"context"
	"net/http"
	"net/netip"

	"drover/internal/errs"
	"drover/internal/rpc"
)

// RangeChecker is the call that precedes a new cluster network. The result of NewClient has it; use RangeCheckerOf. An
// older worker answers with rpc.ErrUnknownCall.
type RangeChecker interface {
	// CheckRange fails with errs.Conflict if an address or a route of the host conflicts with a network of that range.
	CheckRange(ctx context.Context, addresses netip.Prefix) error
}

// RangeCheckerOf returns the RangeChecker of w. If it has none, the call fails with errs.Unavailable.
func RangeCheckerOf(w Worker) RangeChecker {
	if r, ok := w.(RangeChecker); ok {
		return r
	}
	return client{&http.Client{Transport: rpc.Refusing{Err: errs.New(errs.Unavailable, "this worker has no networks")}}}
}

// rangeCall is the body of RangeChecker.CheckRange.
type rangeCall struct {
	Range netip.Prefix `json:"range"`
}

func (c client) CheckRange(ctx context.Context, addresses netip.Prefix) error {
	return c.call(ctx, "POST", "/v1/ranges/check", rangeCall{addresses}, nil)
}

func rangeCalls(mux *http.ServeMux, w RangeChecker) {
	rpc.Handle(mux, "POST /v1/ranges/check", func(r *http.Request, in rangeCall) (rpc.None, error) {
		return rpc.None{}, w.CheckRange(r.Context(), in.Range)
	})
}
