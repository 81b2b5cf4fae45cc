package api

import (
	"context"
	"net/http"

	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/rpc"
)

// Router is the calls about cluster networks. The result of NewClient has them; use RouterOf. An older worker answers
// each with rpc.ErrUnknownCall.
type Router interface {
	// Passing returns what goes through the host for workloads that are elsewhere.
	Passing(ctx context.Context, q PassingQuery) ([]routes.Passing, error)
	// Reset resets connections of a workload on the host, at both ends. Those that it does not have are no error.
	Reset(ctx context.Context, workload string, connections []routes.Connection) error
}

// PassingQuery says what Router.Passing does besides counting.
type PassingQuery struct {
	List   bool `json:"list,omitempty"`   // name each connection
	Forget bool `json:"forget,omitempty"` // stop translating them
}

// RouterOf returns the Router of w. If it has none, each call fails with errs.Unavailable.
func RouterOf(w Worker) Router {
	if r, ok := w.(Router); ok {
		return r
	}
	return client{&http.Client{Transport: rpc.Refusing{Err: errs.New(errs.Unavailable, "this worker has no networks")}}}
}

func (c client) Passing(ctx context.Context, q PassingQuery) (out []routes.Passing, err error) {
	return out, c.call(ctx, "POST", "/v1/passing", q, &out)
}

// resetCall is the body of Router.Reset.
type resetCall struct {
	Workload    string              `json:"workload"`
	Connections []routes.Connection `json:"connections"`
}

func (c client) Reset(ctx context.Context, workload string, connections []routes.Connection) error {
	return c.call(ctx, "POST", "/v1/passing/reset", resetCall{workload, connections}, nil)
}

func routerCalls(mux *http.ServeMux, w Router) {
	rpc.Handle(mux, "POST /v1/passing", func(r *http.Request, q PassingQuery) ([]routes.Passing, error) { return w.Passing(r.Context(), q) })
	rpc.Handle(mux, "POST /v1/passing/reset", func(r *http.Request, in resetCall) (rpc.None, error) {
		return rpc.None{}, w.Reset(r.Context(), in.Workload, in.Connections)
	})
}
