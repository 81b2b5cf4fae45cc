package client

import (
	"context"

	"drover/coordinator/api"
)

var _ api.Verifier = (*Client)(nil)

// VerifyPoints implements api.Verifier.
func (c *Client) VerifyPoints(ctx context.Context, name string) (api.Verified, error) {
	return orUpgrade(api.VerifierOf(c.Coordinator).VerifyPoints(ctx, name))
}
