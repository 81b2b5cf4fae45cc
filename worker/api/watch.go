package api

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/rpc"
	"drover/internal/rpc/call"
)

// watchEvents is call.NameStream for Calls.Watch, which also has a sequence number in its query.
func watchEvents(r call.Row[Calls]) func(context.Context, *http.Client, migration.ID, uint64, func(Event) error) error {
	r.Add(func(mux *http.ServeMux, pattern string, w Calls) {
		rpc.HandleStream(mux, pattern, func(req *http.Request, _ rpc.None, send func(Event) error) error {
			id, err := r.NameOf(req)
			if err != nil {
				return err
			}
			text := req.URL.Query().Get("after")
			after, err := strconv.ParseUint(text, 10, 64)
			if err != nil {
				return errs.New(errs.Invalid, "events of migration %s: after=%q is not a sequence number", id, text)
			}
			return w.Watch(req.Context(), migration.ID(id), after, send)
		})
	})
	return func(ctx context.Context, c *http.Client, id migration.ID, after uint64, f func(Event) error) error {
		return rpc.Stream(ctx, c, r.Method(), fmt.Sprintf("%s?after=%d", r.Target(string(id)), after), nil, f)
	}
}
