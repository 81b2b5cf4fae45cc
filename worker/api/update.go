package api

import (
	"context"
	"net/http"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/rpc"
)

// updateBody is the request of Update.
type updateBody struct {
	Spec  workload.Spec   `json:"spec"`
	Epoch migration.Epoch `json:"epoch"`
	Grace time.Duration   `json:"grace_ns,omitempty"`
}

// Update takes the name in its path from the spec.
func (c client) Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (st workload.Status, err error) {
	err = rpc.Call(ctx, c.http, http.MethodPost, table.Route("Update").Target(spec.Name), updateBody{spec, epoch, grace}, &st)
	return st, err
}

func serveUpdate(w Calls, name string, rw http.ResponseWriter, r *http.Request) {
	var in updateBody
	if err := rpc.Read(rw, r, &in); err != nil {
		rpc.WriteError(rw, err)
		return
	}
	in.Spec.Name = name
	st, err := w.Update(r.Context(), in.Spec, in.Epoch, in.Grace)
	rpc.Reply(rw, st, err)
}
