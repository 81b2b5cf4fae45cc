package agent

import (
	"context"

	workerapi "drover/worker/api"
	"drover/worker/internal/snapshot"
	"drover/worker/internal/snapshot/browse"
	"drover/worker/internal/snapshot/points"
)

// archive implements workerapi.Archive.
type archive struct{ *points.Store }

func (a archive) PointFiles(ctx context.Context, name string, from workerapi.PointRef, q workerapi.FilesQuery, send func(workerapi.FilesPiece) error) error {
	point, release, err := a.Content(ctx, name, from)
	if err != nil {
		return err
	}
	defer release()
	places, err := snapshot.PlacesIn(ctx, point)
	if err != nil {
		return err
	}
	return browse.Files(ctx, point, places, q, send)
}
