package api

import (
	"context"
	"net/http"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/rpc"
	"drover/internal/rpc/call"
)

// Route is one call of the API.
type Route struct {
	Pattern string // as for http.ServeMux
	Need    Need
	serve   call.Serve[Calls]
}

// Routes lists every call of the API and who may make it. The table in routes.go fills it.
var Routes []Route

// row begins a row of the table. need is the least role that may make the call. The handler validates a {name} or a
// migration's {id} in the pattern.
func row(pattern string, need Need) call.Row[Calls] {
	r := call.Row[Calls]{Pattern: pattern, Add: func(serve call.Serve[Calls]) {
		Routes = append(Routes, Route{pattern, need, serve})
	}}
	switch {
	case strings.Contains(pattern, "{name}"):
		return r.CheckName(validName)
	case strings.Contains(pattern, "{id}"):
		return r.CheckName(validMigration)
	}
	return r
}

func validName(name string) error { return workload.ValidName("service, host or plan", name) }

func validWorkload(name string) error { return workload.ValidName("service", name) }

func validMigration(id string) error { return migration.ID(id).Valid() }

// NewHandler serves the API from c. It calls authorize with the caller's context before it reads the request.
func NewHandler(c Coordinator, authorize func(ctx context.Context, need Need) error) http.Handler {
	mux := http.NewServeMux()
	for _, r := range Routes {
		inner := http.NewServeMux()
		r.serve(inner, r.Pattern, c)
		mux.HandleFunc(r.Pattern, func(w http.ResponseWriter, req *http.Request) {
			if err := authorize(req.Context(), r.Need); err != nil {
				rpc.WriteError(w, err)
				return
			}
			req.Body = http.MaxBytesReader(w, req.Body, r.Need.maxBody())
			inner.ServeHTTP(w, req)
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		rpc.WriteError(w, errs.New(errs.NotFound, "this coordinator has no %s %s", r.Method, r.URL.Path).WithNext("use the same version of drover on both sides"))
	})
	return mux
}
