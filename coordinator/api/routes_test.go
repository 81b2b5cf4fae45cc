package api

import (
	"context"
	"net/http"
	"testing"

	"drover/testenv/calltest"
	workerapi "drover/worker/api"
)

var bothEnds = calltest.API[Coordinator]{
	Client: NewClient,
	Handler: func(c Coordinator) http.Handler {
		return NewHandler(c, func(context.Context, Need) error { return nil })
	},
	Args: map[string][]any{
		"Exec":          {"web", workerapi.ExecRequest{Command: []string{"true"}}},
		"Explain":       {"host/a&b c"},
		"OffsitePoints": {"web", "s3://bucket/points"},
		"PointFiles":    {"web", FilesRequest{FilesQuery: workerapi.FilesQuery{Path: "/etc"}}},
	},
}

func TestEveryRowReachesItsMethodAsItWasReleased(t *testing.T) {
	bothEnds.Check(t, "testdata/requests.txt")
}
