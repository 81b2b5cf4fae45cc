package worker

import (
	"context"

	workerapi "drover/worker/api"
	"drover/worker/repository"
	"drover/worker/snapshot"
)

func (s apiServer) CheckOffsite(ctx context.Context, name, target string) error {
	return s.pointStore.CheckOffsite(ctx, name, target)
}

func (s apiServer) OffsitePoints(ctx context.Context, name, target string) ([]workerapi.OffsitePoint, error) {
	return s.pointStore.OffsitePoints(ctx, name, target)
}

func (s apiServer) FetchPoint(ctx context.Context, name string, from workerapi.PointRef, progress func(workerapi.Copied) error) error {
	return s.pointStore.FetchPoint(ctx, name, from, progress)
}

func (s apiServer) VerifyOffsite(ctx context.Context, name string, at workerapi.PointRef, progress func(workerapi.Copied) error) error {
	return s.pointStore.VerifyOffsite(ctx, name, at, progress)
}

func (s apiServer) PointFiles(ctx context.Context, name string, from workerapi.PointRef, q workerapi.FilesQuery, send func(workerapi.FilesPiece) error) error {
	point, release, err := s.pointStore.Content(ctx, name, from)
	if err != nil {
		return err
	}
	defer release()
	views, err := snapshot.PlacesIn(ctx, point)
	if err != nil {
		return err
	}
	return repository.BrowseFirst(ctx, point, views, q, send)
}
