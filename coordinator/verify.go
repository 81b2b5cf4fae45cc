package coordinator

import (
	"context"

	"drover/coordinator/api"
)

var _ api.Verifier = service{}

func (s service) VerifyPoints(ctx context.Context, name string) (api.Verified, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Verified, error) { return l.protection.Verify(ctx, name) })
}
