package api

import (
	"context"
	"net/http"

	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/rpc"
)

// Networker is the calls about cluster networks. The result of NewClient has them; use NetworkerOf. An older
// coordinator answers each with errs.NotFound.
type Networker interface {
	Networks(ctx context.Context) ([]Network, error)
	// AddNetwork adds a network, unless it exists with these settings. An MTU of 0 stands for the largest that all hosts
	// can carry. It waits a few seconds for the hosts to take the network.
	AddNetwork(ctx context.Context, n routes.Network) (Network, error)
	RemoveNetwork(ctx context.Context, name string) error
	// Passing returns what goes through a host for workloads that are elsewhere.
	Passing(ctx context.Context, host string) ([]routes.Passing, error)
	// CutPassing resets those connections at both ends, and returns them.
	CutPassing(ctx context.Context, host string) ([]routes.Passing, error)
}

// Network is a cluster network and its state.
type Network struct {
	routes.Network
	Workloads int `json:"workloads"`
	// Lacking says for each host that does not route the network why it does not.
	Lacking map[string]string `json:"lacking,omitempty"`
}

// NetworkerOf returns the Networker of c. If it has none, each call fails with errs.Unavailable.
func NetworkerOf(c Coordinator) Networker {
	if n, ok := c.(Networker); ok {
		return n
	}
	return client{&http.Client{Transport: rpc.Refusing{Err: errs.New(errs.Unavailable, "this coordinator has no networks")}}}
}

func (c client) Networks(ctx context.Context) ([]Network, error) {
	return get[[]Network](ctx, c, "/v1/networks")
}

func (c client) AddNetwork(ctx context.Context, n routes.Network) (Network, error) {
	return post[Network](ctx, c, "/v1/networks", n)
}

func (c client) RemoveNetwork(ctx context.Context, name string) error {
	_, err := post[rpc.None](ctx, c, at("networks", name, "remove"), nil)
	return err
}

func (c client) Passing(ctx context.Context, host string) ([]routes.Passing, error) {
	return get[[]routes.Passing](ctx, c, at("hosts", host, "passing"))
}

func (c client) CutPassing(ctx context.Context, host string) ([]routes.Passing, error) {
	return post[[]routes.Passing](ctx, c, at("hosts", host, "cut"), nil)
}
