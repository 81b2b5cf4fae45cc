package api

import (
	"context"
	"net/http"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/internal/rpc"
)

// Verifier is the call of a Worker that reads stored points. The result of NewClient has it; use VerifierOf. A worker of
// release 0.2.0 answers with rpc.ErrUnknownCall.
type Verifier interface {
	// VerifyPoints reads all points that the host keeps of a workload, and repairs what it can by itself. Damage is no
	// error: the result lists it.
	VerifyPoints(ctx context.Context, name string, req VerifyRequest) (Verified, error)
}

// VerifyRequest brings a host the key of a workload's points.
type VerifyRequest struct {
	Key atrest.Secret `json:"key,omitempty"`
	// Later returns at once, and leaves the reading to the host's schedule.
	Later bool `json:"later,omitempty"`
	// Renew is for the workload's own host. It reads nothing, and has the next point taken now.
	Renew bool `json:"renew,omitempty"`
}

// Verified is what a host has found.
type Verified struct {
	Points   []Point  `json:"points"`
	Repaired []string `json:"repaired,omitempty"` // what was damaged
}

// VerifierOf returns the Verifier of w. If it has none, the call fails with errs.Unavailable.
func VerifierOf(w Worker) Verifier {
	if v, ok := w.(Verifier); ok {
		return v
	}
	return client{&http.Client{Transport: rpc.Refusing{Err: errs.New(errs.Unavailable, "this worker cannot verify restore points")}}}
}

func (c client) VerifyPoints(ctx context.Context, name string, req VerifyRequest) (out Verified, err error) {
	return out, c.call(ctx, "POST", ofWorkload(name, "verify-points"), req, &out)
}

func verifierCalls(mux *http.ServeMux, w Verifier) {
	named(mux, "POST /v1/workloads/{name}/verify-points", func(r *http.Request, name string, in VerifyRequest) (Verified, error) {
		return w.VerifyPoints(r.Context(), name, in)
	})
}
