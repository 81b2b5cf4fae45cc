package api

import (
	"net/http"
	"strings"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/rpc/call"
)

// NewHandler serves w to clients made by NewClient. It does no authentication, because its listener admits
// only coordinators. It validates names and ids first, so w can use them in paths.
func NewHandler(w Worker) http.Handler {
	mux := http.NewServeMux()
	for _, h := range handlers {
		h.serve(mux, h.pattern, w)
	}
	return mux
}

// handler is the server's end of one call.
type handler struct {
	pattern string
	serve   call.Serve[Calls]
}

// handlers has an entry for every call. The table in routes.go fills it.
var handlers []handler

// row begins a row of the table. The handler validates a workload's {name} or a migration's {id} in the pattern.
func row(pattern string) call.Row[Calls] {
	r := call.Row[Calls]{Pattern: pattern, Add: func(serve call.Serve[Calls]) {
		handlers = append(handlers, handler{pattern, serve})
	}}
	switch {
	case strings.Contains(pattern, "{name}"):
		return r.CheckName(validWorkload)
	case strings.Contains(pattern, "{id}"):
		return r.CheckName(validMigration)
	}
	return r
}

func validWorkload(name string) error { return workload.ValidName("service", name) }

func validMigration(id string) error { return migration.ID(id).Valid() }
