package coordinator

import (
	"context"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

var _ api.Archive = service{}

func (s service) OffsitePoints(ctx context.Context, name, from string) ([]workerapi.OffsitePoint, error) {
	return asLeader(s.Coordinator, func(l *lead) ([]workerapi.OffsitePoint, error) { return l.archive.OffsitePoints(ctx, name, from) })
}

func (s service) FetchPoint(ctx context.Context, name string, req api.FetchRequest, progress func(api.Fetching) error) error {
	return doAsLeader(s.Coordinator, func(l *lead) error { return l.archive.FetchPoint(ctx, name, req, progress) })
}

func (s service) VerifyOffsite(ctx context.Context, name string, progress func(api.VerifyingOffsite) error) error {
	return doAsLeader(s.Coordinator, func(l *lead) error { return l.archive.VerifyOffsite(ctx, name, progress) })
}

func (s service) PointFiles(ctx context.Context, name string, req api.FilesRequest, send func(api.FilesPiece) error) error {
	return doAsLeader(s.Coordinator, func(l *lead) error { return l.archive.PointFiles(ctx, name, req, send) })
}
