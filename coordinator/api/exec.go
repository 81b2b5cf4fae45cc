package api

import (
	"context"
	"io"
	"net/http"

	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// Exec implements workerapi.Execer.
func (c client) Exec(ctx context.Context, name string, req workerapi.ExecRequest) (io.ReadWriteCloser, error) {
	return rpc.Upgrade(ctx, c.http, at("workloads", name, "exec"), req)
}

func serveExec(mux *http.ServeMux, pattern string, c Coordinator) {
	workerapi.HandleExec(mux, pattern, workerapi.ExecerOf(c))
}
