package api

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/rpc"
)

// Watch sends its sequence number in the query.
func (c client) Watch(ctx context.Context, id migration.ID, after uint64, f func(Event) error) error {
	target := fmt.Sprintf("%s?after=%d", table.Route("Watch").Target(string(id)), after)
	return rpc.Stream(ctx, c.http, http.MethodGet, target, nil, f)
}

func serveWatch(w Calls, id string, rw http.ResponseWriter, r *http.Request) {
	if err := rpc.Read(rw, r, &rpc.None{}); err != nil {
		rpc.WriteError(rw, err)
		return
	}
	rpc.ReplyStream(rw, r, func(ctx context.Context, send func(any) error) error {
		text := r.URL.Query().Get("after")
		after, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return errs.New(errs.Invalid, "events of migration %s: after=%q is not a sequence number", id, text)
		}
		return w.Watch(ctx, migration.ID(id), after, func(e Event) error { return send(e) })
	})
}
