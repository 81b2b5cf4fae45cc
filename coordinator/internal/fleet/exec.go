package fleet

import (
	"context"
	"io"

	workerapi "drover/worker/api"
)

func (p permitting) Exec(ctx context.Context, name string, req workerapi.ExecRequest) (io.ReadWriteCloser, error) {
	return workerapi.ExecerOf(p.Worker).Exec(ctx, name, req)
}
