package api

import (
	"context"
	"net/http"

	"drover/internal/errs"
	"drover/internal/rpc"
)

// Verifier is the call that reads stored restore points. The result of NewClient has it; use VerifierOf. A coordinator of
// release 0.2.0 answers with errs.NotFound.
type Verifier interface {
	// VerifyPoints has every host read all its points of a workload, and repairs what it can. Damage is no error: the
	// result lists it.
	VerifyPoints(ctx context.Context, name string) (Verified, error)
}

// Verified is the result of a verification.
type Verified struct {
	Points []Point `json:"points"`
	// Repaired and Unread say, each with its host, what was damaged and is whole again, and why a host has not read all.
	Repaired []string `json:"repaired,omitempty"`
	Unread   []string `json:"unread,omitempty"`
}

// VerifierOf returns the Verifier of c. If it has none, the call fails with errs.Unavailable.
func VerifierOf(c Coordinator) Verifier {
	if v, ok := c.(Verifier); ok {
		return v
	}
	return client{&http.Client{Transport: rpc.Refusing{Err: errs.New(errs.Unavailable, "this coordinator cannot verify restore points")}}}
}

func (c client) VerifyPoints(ctx context.Context, name string) (Verified, error) {
	return post[Verified](ctx, c, at("workloads", name, "verify-points"), nil)
}
