package api

import (
	"context"

	"drover/internal/model/lease"
)

func (c client) Leases(ctx context.Context, req lease.Request) (lease.Reply, error) {
	return post[lease.Reply](ctx, c, "/v1/leases", req)
}
